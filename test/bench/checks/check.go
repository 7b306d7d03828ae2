package main

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"haven/checks"
	"haven/config"
)

// plan holds the parameters of a measurement.
type plan struct {
	Type         string
	Port         uint16
	Targets      int
	Interval     time.Duration
	Warm, Window time.Duration
}

// figures are the results of one run.
type figures struct {
	CPU           float64       // of one core, in percent
	Memory        int64         // peak resident size, in bytes
	Rate          float64       // probes a second
	P50, P99, Max time.Duration // how late probes began
	Ready         time.Duration // from the start until all servers were up
	Failed        uint64
}

// serverAddress is the address of the n-th server.
func serverAddress(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, byte(1 + n/(200*200)), byte(n / 200 % 200), byte(1 + n%200)})
}

// check is the measured process. It runs only the daemon's check engine.
func check(planJSON string) error {
	var p plan
	if err := json.Unmarshal([]byte(planJSON), &p); err != nil {
		return err
	}
	targets := make([]checks.Target, p.Targets)
	for i := range targets {
		targets[i] = checks.Target{Server: netip.AddrPortFrom(serverAddress(i), p.Port), Check: config.HealthCheck{
			Type: config.CheckType(p.Type), Interval: p.Interval, Timeout: 3 * time.Second, Fall: 1, Rise: 1}}
		if p.Type != "tcp" {
			targets[i].Check.Path = "/test.html"
			targets[i].Check.Expect = "Test Page"
		}
	}

	var up atomic.Int64
	ready := make(chan struct{})
	began := time.Now()
	var late lateness
	e := checks.New(checks.Options{Began: late.add, Changed: func(_ string, h checks.Health) {
		if !h.Up {
			return
		}
		count := up.Add(1)
		if count == int64(p.Targets) {
			close(ready)
		}
	}})
	defer e.Close()
	e.Set(targets)
	var f figures
	select {
	case <-ready:
		f.Ready = time.Since(began)
	case <-time.After(p.Warm + 30*time.Second):
		return fmt.Errorf("only %d of %d servers are up after %s",
			up.Load(), p.Targets, time.Since(began).Round(time.Second))
	}
	time.Sleep(p.Warm)

	late.take()
	before := e.Stats()
	cpuBefore := cpuTime()
	from := time.Now()
	time.Sleep(p.Window)
	after := e.Stats()
	took := time.Since(from)
	f.CPU = 100 * float64(cpuTime()-cpuBefore) / float64(took)
	f.Rate = float64(after.Probes-before.Probes) / took.Seconds()
	f.Failed = after.Failed - before.Failed
	if samples := late.take(); len(samples) > 0 {
		f.P50 = samples[len(samples)/2]
		f.P99 = samples[len(samples)*99/100]
		f.Max = samples[len(samples)-1]
	}
	f.Memory = peakResident()
	return json.NewEncoder(os.Stdout).Encode(f)
}

// lateness collects how late probes began.
type lateness struct {
	mu      sync.Mutex
	samples []time.Duration
}

func (l *lateness) add(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.samples = append(l.samples, d)
}

// take returns the samples since the last call, sorted.
func (l *lateness) take() []time.Duration {
	l.mu.Lock()
	samples := l.samples
	l.samples = nil
	l.mu.Unlock()
	slices.Sort(samples)
	return samples
}

// cpuTime returns the processor time used so far.
func cpuTime() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		panic(err) // it cannot fail for this process
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// peakResident returns the peak resident size of this process.
func peakResident() (bytes int64) {
	text, _ := os.ReadFile("/proc/self/status")
	for line := range strings.Lines(string(text)) {
		if rest, ok := strings.CutPrefix(line, "VmHWM:"); ok {
			_, _ = fmt.Sscan(rest, &bytes)
		}
	}
	return bytes << 10
}
