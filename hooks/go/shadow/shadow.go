// Package shadow gives a struct a field that its live objects have no room for.
//
// Copy this directory into the module that the fix changes, as part of the fix.
package shadow

import "sync"

// Field is a value of type V for each object of type T. Declare it as a variable of a package:
//
//	var resets shadow.Field[conn, int]
//
// It keeps no object alive, unless the value points to that object. A copy of an object starts
// with the zero value. T must not have the size zero.
type Field[T, V any] struct {
	lock   sync.RWMutex
	values map[key[T]]*V
	// The values of dead objects are dropped when there are so many.
	limit int
}

// Of returns the place of an object's value, which starts as zero. Guard it as you would guard a field.
func (f *Field[T, V]) Of(object *T) *V {
	own := keyOf(object)
	f.lock.RLock()
	value := f.values[own]
	f.lock.RUnlock()
	if value != nil {
		return value
	}
	f.lock.Lock()
	defer f.lock.Unlock()
	if len(f.values) >= f.limit {
		f.sweep()
	}
	if f.values[own] == nil {
		f.values[own] = new(V)
	}
	return f.values[own]
}

func (f *Field[T, V]) sweep() {
	living := map[key[T]]*V{}
	for own, value := range f.values {
		if own.isAlive() {
			living[own] = value
		}
	}
	f.values, f.limit = living, 2*len(living)+16
}
