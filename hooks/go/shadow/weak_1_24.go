//go:build go1.24 && !go1.25

package shadow

import "unsafe"

//go:linkname findObject runtime.findObject
func findObject(address, _, _ uintptr) (start uintptr, _ unsafe.Pointer, _ uintptr)

// This version ends the program at a weak pointer that leads outside the heap.
func takesWeakPointer[T any](object *T) bool {
	start, _, _ := findObject(uintptr(unsafe.Pointer(object)), 0, 0)
	return start != 0
}
