package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/golang/glog"
)

var directory = must(os.MkdirTemp("", "logs"))

func init() { check(flag.CommandLine.Parse([]string{"-log_dir", directory})) }

func use() any {
	glog.Info("an ordinary line")
	glog.Flush()
	names := must(glog.Names("INFO"))
	return strings.HasSuffix(string(must(os.ReadFile(names[len(names)-1]))), "an ordinary line\n")
}

// The fixed version falls back to the temporary directory when the next file's name is taken.
func overwrites(severity string, write func(...any)) bool {
	victim := directory + "/victim"
	check(os.WriteFile(victim, nil, 0o600))
	prefix, _, _ := strings.Cut(must(glog.Names("INFO"))[0], ".INFO.")
	for second := range time.Duration(6) {
		os.Symlink(victim, fmt.Sprintf("%s.%s.%s.%d", prefix, severity, time.Now().Add(second*time.Second).Format("20060102-150405"), os.Getpid()))
	}
	write("a line")
	glog.Flush()
	return must(os.Stat(victim)).Size() > 0
}

var probes = attacks{
	"first-file": func() bool { return overwrites("WARNING", glog.Warning) },
	"rotation": func() bool {
		time.Sleep(1100 * time.Millisecond)
		return overwrites("INFO", func(line ...any) { glog.MaxSize = 1; glog.Info(line...); glog.MaxSize = 1 << 30; glog.Flush() })
	},
}
