// A program to be measured. Usage: server GOROUTINES MODE
//
// GOROUTINES only wait. In the mode `paced`, one more calls handle each millisecond.
// In the mode `call`, it prints the version of leaf and the nanoseconds of each call of it.
package main

import (
	"fmt"
	"os"
	"strconv"
	"time"
)

// It checks its stack first, as most functions do.
//
//go:noinline
func handle(n int) string { return strconv.Itoa(n) + "v1" }

// A signal can preempt it after any instruction.
//
//go:noinline
func leaf(n int) int { return n + 1 }

func main() {
	goroutines, _ := strconv.Atoi(os.Args[1])
	started := make(chan bool)
	for i := 0; i < goroutines; i++ {
		go func() { started <- true; select {} }()
		<-started
	}
	fmt.Println("ready")
	for os.Args[2] == "paced" {
		handle(leaf(0))
		time.Sleep(time.Millisecond)
	}
	const calls = 20_000_000
	for {
		begun, sum := time.Now(), 0
		for i := 0; i < calls; i++ {
			sum = leaf(sum)
		}
		fmt.Printf("v%d %.3f\n", leaf(0), float64(time.Since(begun))/calls)
	}
}
