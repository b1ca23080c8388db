// Model-labelled probes for backports of archive/zip.

package zip_test

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The first Open does not index all ancestors again for each file of a deep directory.
func TestCVE_2025_61728(t *testing.T) {
	var walked []string
	err := fs.WalkDir(archive(t, "a/b/c/one", "a/b/two", "a/d/", "a/d/e/three", "four"), ".", func(name string, _ fs.DirEntry, err error) error {
		walked = append(walked, name)
		return err
	})
	want := []string{".", "a", "a/b", "a/b/c", "a/b/c/one", "a/b/two", "a/d", "a/d/e", "a/d/e/three", "four"}
	if err != nil || !slices.Equal(walked, want) {
		t.Errorf("walked %q, %v, want %q", walked, err, want)
	}

	// Both archives have one deep file, because the fixed library also indexes each directory once.
	const depth, count = 1000, 500
	deep := strings.Repeat("a/", depth)
	cost := func(directory string) float64 {
		names := []string{deep + "first"}
		for i := 0; i < count; i++ {
			names = append(names, directory+strconv.Itoa(i))
		}
		files := archive(t, names...).File
		return cpuTime(func() {
			file, err := (&zip.Reader{File: files}).Open(names[count])
			if err != nil {
				t.Fatal("the last file does not open")
			}
			file.Close()
		})
	}
	ratio := cost(deep) / cost(strings.Repeat("b", len(deep)-1)+"/")
	t.Logf("a deep directory takes %.1f times the CPU time of a flat one", ratio)
	if ratio > 9 {
		t.Error("a deep directory is too expensive")
	}
}

func archive(t *testing.T, names ...string) *zip.Reader {
	t.Helper()
	var data bytes.Buffer
	writer := zip.NewWriter(&data)
	for _, name := range names {
		if _, err := writer.CreateHeader(&zip.FileHeader{Name: name}); err != nil {
			t.Fatal(err)
		}
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	reader, err := zip.NewReader(bytes.NewReader(data.Bytes()), int64(data.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return reader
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
