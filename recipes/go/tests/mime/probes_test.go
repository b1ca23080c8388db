// Model-labelled probes for backports of mime.

package mime_test

import (
	"mime"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// DecodeHeader does not scan the text of an invalid encoded word again.
func TestCVE_2026_42504(t *testing.T) {
	check := func(header, want string) {
		if got, err := new(mime.WordDecoder).DecodeHeader(header); err != nil || got != want {
			t.Fatalf("%.60q: got %.60q, %v, want %.60q", header, got, err, want)
		}
	}
	check("=?utf-8?q?Zo?= =?utf-8?b?w6s=?= wrote", "Zoë wrote")
	check("=?utf-8?q?a?= =?utf-8?q?=zz?= =?utf-8?q?b?=", "a =?utf-8?q?=zz?= b")

	const count = 8000
	harmless, decoded := strings.Repeat("=?utf-8?q?ab?=", count), strings.Repeat("ab", count)
	base := cpuTime(func() { check(harmless, decoded) })
	for _, encoding := range []string{"q", "b", "x"} {
		attack := strings.Repeat("=?utf-8?"+encoding+"?abcd", count) + "=zz?="
		ratio := cpuTime(func() { check(attack, attack) }) / base
		t.Logf("encoding %s: invalid words take %.1f times the CPU time of valid ones", encoding, ratio)
		if ratio > 8 {
			t.Errorf("encoding %s: invalid words are too expensive", encoding)
		}
	}
}

func cpuUsed() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		panic(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// cpuTime returns the mean CPU time of f, over enough runs for a coarse clock.
func cpuTime(f func()) float64 {
	runtime.GC()
	start := cpuUsed()
	for runs := 1; ; runs++ {
		f()
		if used := cpuUsed() - start; used >= 150*time.Millisecond {
			return used.Seconds() / float64(runs)
		}
	}
}
