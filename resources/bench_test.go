package resources_test

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/resources"
	"haven/test/support/namespace"
)

// BenchmarkAddresses measures the processor time that a Manager needs to start, to keep and to stop addresses, without the core.
func BenchmarkAddresses(b *testing.B) {
	for _, n := range []int{0, 1, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			namespace.Need(b)
			namespace.Connect(b, "v0", []string{"10.9.0.1/16"}, namespace.NewHost(b), "v1", nil)
			dir, results := b.TempDir(), make(chan protocol.Result, n)
			log, err := os.Create(dir + "/log")
			if err != nil {
				b.Fatal(err)
			}
			defer log.Close()
			m := resources.New(resources.Options{
				Node: "n1", Boot: "boot", Registry: standard.New(standard.Options{Dir: dir}), Dir: dir, Now: now,
				Grace: 3600 * time.Millisecond, Log: slog.New(slog.NewTextHandler(log, nil)),
				Deliver: func(e protocol.Event) {
					if r, ok := e.(protocol.Result); ok {
						results <- r
					}
				},
			})
			defer m.Close()
			renewLease := func() { m.SetNodeLease(now().Add(3500 * time.Millisecond)) }
			all := func(action api.Action, want api.Outcome) {
				for i := range n {
					r := config.Resource{Name: "ip", Agent: fmt.Sprintf("10.9.%d.%d/16", 1+i/250, 1+i%250), Address: true}
					m.Run(protocol.Operation{ID: uint64(i), Action: action, Group: fmt.Sprint("g", i), Resource: r})
				}
				for range n {
					if r := <-results; r.Outcome != want {
						b.Fatal(r)
					}
				}
			}
			const seconds = 4
			spent := map[string]time.Duration{}
			measure := func(unit string, part time.Duration, f func()) {
				before := processorTime()
				f()
				spent[unit] += (processorTime() - before) / part
			}
			keep := func(seconds int) {
				for range 2 * seconds {
					renewLease()
					time.Sleep(500 * time.Millisecond)
				}
			}
			for b.Loop() {
				renewLease()
				measure("cpu-ms/start", 1, func() { all(api.Start, api.Running) })
				keep(10) // until the announcements are over
				measure("cpu-ms/s", seconds, func() { keep(seconds) })
				measure("cpu-ms/stop", 1, func() { all(api.Stop, api.Stopped) })
			}
			for unit, d := range spent {
				b.ReportMetric(d.Seconds()*1000/float64(b.N), unit)
			}
		})
	}
}

func processorTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // never fails
	return time.Duration(t.Nano())
}
