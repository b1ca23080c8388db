//go:build go1.24

package shadow

import "weak"

// A key names one object, also after another has got its address. A variable of a package may be named by its address.
type key[T any] struct {
	pointer  weak.Pointer[T]
	variable *T
}

func keyOf[T any](object *T) key[T] {
	if !takesWeakPointer(object) {
		return key[T]{variable: object}
	}
	return key[T]{pointer: weak.Make(object)}
}

func (k key[T]) isAlive() bool { return k.variable != nil || k.pointer.Value() != nil }
