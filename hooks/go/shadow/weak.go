//go:build go1.24

package shadow

import "weak"

// A key names one object, also after another has got its address.
type key[T any] struct{ pointer weak.Pointer[T] }

func keyOf[T any](object *T) key[T] { return key[T]{weak.Make(object)} }

func (k key[T]) isAlive() bool { return k.pointer.Value() != nil }
