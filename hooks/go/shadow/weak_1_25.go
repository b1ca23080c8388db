//go:build go1.25

package shadow

func takesWeakPointer[T any](*T) bool { return true }
