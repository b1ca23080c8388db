// Package hook lets a fix run code in the process, around the switch from one code to the other.
//
// Copy this directory into the module that the fix changes, as part of the fix. Declare the hooks
// in an init function that does nothing else:
//
//	func init() { hook.PreApply(closeOldSessions) }
//
// A hook runs on a goroutine of its own, while the program goes on. An error or a panic refuses the
// operation. A program that starts with the fix runs no hook.
package hook

import (
	"sync/atomic"
	"unsafe"
)

// PreApply declares the hook that runs before the new code is switched on.
//
//go:noinline
func PreApply(hook func() error) { keep(hook) }

// PostApply declares the hook that runs after it is on.
//
//go:noinline
func PostApply(hook func() error) { keep(hook) }

// PreRevert declares the hook that runs before the old code is switched on again.
//
//go:noinline
func PreRevert(hook func() error) { keep(hook) }

// PostRevert declares the hook that runs after that.
//
//go:noinline
func PostRevert(hook func() error) { keep(hook) }

// The linker leaves out the functions that nothing uses.
var kept struct {
	hook  func() error
	enter func() bool
}

func keep(hook func() error) { kept.hook, kept.enter = hook, enter }

const (
	succeeded = iota
	_         // requested
	running
	failed
	panicked
)

// Suture writes the first five fields, and reads the last three.
var suture_hook_runner struct {
	enter, hook uintptr
	// A function variable of the runtime that now leads to enter, and its value before.
	variable      *func() bool
	original      func() bool
	state, length uint32
	text          [472]byte
}

// The runtime's scavenger calls it once. Only a goroutine can start another.
func enter() bool {
	runner := &suture_hook_runner
	original := runner.original
	*runner.variable = original
	atomic.StoreUint32(&runner.state, running)
	go run()
	return original()
}

func run() {
	runner, state, text := &suture_hook_runner, uint32(panicked), "its goroutine has ended"
	defer func() {
		runner.length = uint32(copy(runner.text[:], text))
		atomic.StoreUint32(&runner.state, state)
	}()
	defer func() {
		if cause := recover(); cause != nil {
			text = describe(cause)
		}
	}()
	// A function value points to the address of its code.
	code := &runner.hook
	if err := (*(*func() error)(unsafe.Pointer(&code)))(); err != nil {
		text = err.Error()
		state = failed
	} else {
		state, text = succeeded, ""
	}
}

func describe(cause any) (text string) {
	text = "a value without a text"
	defer func() { _ = recover() }()
	switch cause := cause.(type) {
	case error:
		return cause.Error()
	case string:
		return cause
	}
	return text
}
