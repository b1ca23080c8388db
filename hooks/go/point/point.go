// Package point lets a fix change a rule of a consensus group at one point.
//
// Copy this directory into the module that the fix changes, as part of the fix.
package point

import (
	"sync/atomic"
	"time"
)

const (
	untold = iota
	_
	open
	decided
)

// Point is written by the node's agent. Declare it as a variable of a package, whose name begins like this:
//
//	var suture_point_keys point.Point
//
// A build of the fixed source would wait for ever. Before a release, write the point as a constant.
type Point struct {
	state, at uint64
	// The highest position that got the old rule. The agent reads it.
	passed uint64
}

// Reached says whether the new rule holds at a position. While the outcome is open, it waits for
// the point and all later positions. Ask once for each height, before the work on it has any effect.
func (p *Point) Reached(position uint64) bool {
	for {
		passed, state, at := atomic.LoadUint64(&p.passed), atomic.LoadUint64(&p.state), atomic.LoadUint64(&p.at)
		switch {
		case state == decided:
			return position >= at
		case state == untold || state == open && position >= at:
			time.Sleep(time.Millisecond)
		case position <= passed:
			return false
		default:
			// Then it looks again, since the agent may have read `passed` just before.
			atomic.CompareAndSwapUint64(&p.passed, passed, position)
		}
	}
}
