// Package capped runs a part of a test under a cap on memory and processor time, for tests of the limits on input.
package capped

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"testing"
	"time"
)

const (
	maxHeap = 1 << 30 // bytes
	// maxTime counts processor time, so that a busy machine fails no test. It leaves room for the race detector.
	maxTime = time.Minute
)

// Run calls work. If work exceeds a cap, Run ends the whole test program, because nothing else can stop it. The caps
// apply to the process, so the test must not be parallel.
func Run(t *testing.T, work func()) {
	t.Helper()
	defer debug.SetGCPercent(debug.SetGCPercent(100)) // garbage counts too, so the cap must not depend on GOGC
	runtime.GC()
	done := make(chan struct{})
	defer close(done)
	go watch(t.Name(), done)
	work()
}

func watch(name string, done <-chan struct{}) {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	start := processorTime()
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		metrics.Read(heap)
		if bytes, used := heap[0].Value.Uint64(), processorTime()-start; bytes > maxHeap || used > maxTime {
			panic(fmt.Sprintf("%s has exceeded a cap: it holds %d MiB, and has computed for %s", name, bytes>>20, used))
		}
	}
}

func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
