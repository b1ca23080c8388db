// Model-labelled probes for backports of os/exec.

package exec_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// The names "", "." and ".." do not find an executable that PATH lists in place of a directory.
func TestCVE_2025_47906(t *testing.T) {
	program, err := filepath.Abs(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	if self, err := os.Executable(); err == nil {
		program = self
	}
	for name, path := range map[string]string{"": program, ".": program, "..": program + "/below"} {
		t.Setenv("PATH", path)
		if got, err := exec.LookPath(name); got != "" || !errors.Is(err, exec.ErrNotFound) {
			t.Errorf("LookPath(%q) = %q, %v, want ErrNotFound", name, got, err)
		}
	}
	t.Setenv("PATH", filepath.Dir(program))
	for _, name := range []string{filepath.Base(program), program} {
		if got, err := exec.LookPath(name); got != program || err != nil {
			t.Errorf("LookPath(%q) = %q, %v, want %q", name, got, err, program)
		}
	}
}
