//go:build !go1.24

// These versions of Go have no weak pointers, and a finalizer would keep an object in a cycle alive.
// But the runtime tells its memory profile when it frees a marked object, before it reuses the address.
// So each object gets a mark that leads to a counter here, and not into the profile.

package shadow

import (
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"
)

// A life has the layout of runtime.bucket without a stack, and then room for its counters.
type life struct {
	_        [2]uintptr
	kind     uintptr
	_        [3]uintptr
	counters [16]uintptr
}

// A mark is a runtime.specialprofile.
type mark struct {
	_    [2]uintptr
	life *life
}

const memoryProfile = 1

//go:linkname findObject runtime.findObject
func findObject(address, _, _ uintptr) (start uintptr, _ unsafe.Pointer, _ uintptr)

//go:linkname setMark runtime.setprofilebucket
func setMark(place unsafe.Pointer, own *life)

//go:linkname takeMark runtime.removespecial
func takeMark(place unsafe.Pointer, kind uint8) *mark

//go:linkname putMark runtime.addspecial
func putMark(place unsafe.Pointer, own *mark) bool

var (
	lock sync.RWMutex
	// The lives by the start of their allocations. The runtime's marks don't keep them.
	lives map[uintptr]*life
	limit int
)

// A key names one object, also after another has got its address. A variable of a package has no life.
type key[T any] struct {
	address uintptr
	life    *life
}

func (k key[T]) isAlive() bool { return k.life == nil || !k.life.isOver() }

func (l *life) isOver() bool {
	for i := range l.counters {
		if atomic.LoadUintptr(&l.counters[i]) != 0 {
			return true
		}
	}
	return false
}

func keyOf[T any](object *T) key[T] {
	own := key[T]{uintptr(unsafe.Pointer(object)), lifeOf(unsafe.Pointer(object))}
	runtime.KeepAlive(object)
	return own
}

func lifeOf(object unsafe.Pointer) *life {
	start, _, _ := findObject(uintptr(object), 0, 0)
	if start == 0 {
		return nil
	}
	lock.RLock()
	own := lives[start]
	lock.RUnlock()
	if own != nil && !own.isOver() {
		return own
	}
	lock.Lock()
	defer lock.Unlock()
	if len(lives) >= limit {
		living := map[uintptr]*life{}
		for start, own := range lives {
			if !own.isOver() {
				living[start] = own
			}
		}
		lives, limit = living, 2*len(living)+16
	}
	// The profiler's own mark is at the first byte. Another goroutine or an earlier patch may have set this one.
	place := unsafe.Add(object, int(start+1-uintptr(object)))
	if known := takeMark(place, profileMark); known != nil {
		own = known.life
		putMark(place, known)
	} else {
		own = &life{kind: memoryProfile}
		setMark(place, own)
	}
	lives[start] = own
	return own
}
