// A service around one file of services/, which defines `use` and `probes`. It prints its port, and answers each line:
//
//	use    the digest of what the library makes of valid input
//	probe  NAME=OUTCOME for each attack: `stopped`, or else `through`, `panic` or `hang`
package main

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"log"
	"maps"
	"net"
	"runtime"
	"slices"
	"strings"
	"time"
)

var patience = 4 * time.Second

// An attack reports whether it got through.
type attacks = map[string]func() bool

func main() {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("listening on port", listener.Addr().(*net.TCPAddr).Port)
	for {
		go serve(must(listener.Accept()))
	}
}

func serve(connection net.Conn) {
	defer connection.Close()
	for lines := bufio.NewScanner(connection); lines.Scan(); {
		fmt.Fprintln(connection, handle(lines.Text()))
	}
}

//go:noinline
func handle(request string) string {
	switch request {
	case "use":
		result := fmt.Sprint(use())
		log.Printf("use: %.600q", result)
		return fmt.Sprintf("%.8x", sha256.Sum256([]byte(result)))
	case "probe":
		var outcomes []string
		for _, name := range slices.Sorted(maps.Keys(probes)) {
			outcomes = append(outcomes, name+"="+attempt(name))
		}
		return strings.Join(outcomes, " ")
	}
	return "unknown request"
}

func attempt(name string) string {
	outcome := make(chan string, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				log.Printf("%s: panic: %v", name, cause)
				outcome <- "panic"
			}
		}()
		if probes[name]() {
			outcome <- "through"
		} else {
			outcome <- "stopped"
		}
	}()
	select {
	case result := <-outcome:
		return result
	case <-time.After(patience):
		return "hang"
	}
}

// must and check end the service, so that a broken set-up never counts as a successful attack.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func succeeds[T any](_ T, err error) bool { return err == nil }

// allocates reports whether the work allocates more than this many MiB.
func allocates(mebibytes uint64, work func()) bool {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	work()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc-before.TotalAlloc > mebibytes<<20
}

// listening starts a server that opens its own listener, and returns its address on loopback.
func listening(server func(address string) error) string {
	reservation := must(net.Listen("tcp", "127.0.0.1:0"))
	address := reservation.Addr().String()
	reservation.Close()
	go func() { check(server(address)) }()
	for range 600 {
		if connection, err := net.Dial("tcp", address); err == nil {
			connection.Close()
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	return address
}
