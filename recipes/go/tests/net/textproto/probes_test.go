// Model-labelled probes for backports of net/textproto.
package textproto_test

import (
	"bufio"
	"net/textproto"
	"runtime"
	"strings"
	"testing"
)

// The memory for a response grows linearly with its lines, whether they repeat the code or not.
func TestCVE_2025_61724(t *testing.T) {
	const lines = 10000
	for _, line := range []string{"250-some words\r\n", "some words\r\n"} {
		input := "250-some words\r\n" + strings.Repeat(line, lines) + "250 end\r\n"
		reader := textproto.NewReader(bufio.NewReader(strings.NewReader(input)))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		code, message, err := reader.ReadResponse(250)
		runtime.ReadMemStats(&after)
		if err != nil || code != 250 || message != strings.Repeat("some words\n", lines+1)+"end" {
			t.Errorf("%q: the response is misread, with the code %d and the error %v", line, code, err)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 200*uint64(len(input)) {
			t.Errorf("%q: %d bytes are allocated for %d", line, allocated, len(input))
		}
	}
}
