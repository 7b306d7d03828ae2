package address

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/test/support/namespace"
)

// BenchmarkArm measures one renewal of the lifetimes.
func BenchmarkArm(b *testing.B) {
	for _, n := range []int{1, 100} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			namespace.Need(b)
			namespace.Connect(b, "v0", []string{"10.9.0.1/16"}, namespace.NewHost(b), "v1", nil)
			a := New()
			var list []config.Resource
			for i := range n {
				c := call(fmt.Sprintf("10.9.1.%d/16", i+1))
				if r := a.Start(b.Context(), c); r.Outcome != agents.Running {
					b.Fatal(r)
				}
				list = append(list, c.Resource)
			}
			b.ReportAllocs()
			for b.Loop() {
				for _, x := range a.Arm(b.Context(), list, lasting(time.Minute), false) {
					if x.Err != nil {
						b.Fatal(x.Err)
					}
				}
			}
		})
	}
}

// BenchmarkStartStop is a planned move's share of one address.
func BenchmarkStartStop(b *testing.B) {
	namespace.Need(b)
	namespace.Connect(b, "v0", []string{"10.9.0.1/16"}, namespace.NewHost(b), "v1", nil)
	a, c := New(), call("10.9.1.1/16")
	for b.Loop() {
		a.Start(b.Context(), c)
		a.Stop(b.Context(), c)
	}
}

// BenchmarkManyAddresses starts 1,000 addresses at once, as a failover does, and rechecks and stops them.
func BenchmarkManyAddresses(b *testing.B) {
	namespace.Need(b)
	namespace.Connect(b, "v0", []string{"10.9.0.1/16"}, namespace.NewHost(b), "v1", nil)
	a := New()
	var calls []*agents.Call
	var list []config.Resource
	for i := range 1000 {
		calls = append(calls, call(fmt.Sprintf("10.9.%d.%d/16", 1+i/250, 1+i%250)))
		list = append(list, calls[i].Resource)
	}
	forAll := func(operate func(context.Context, *agents.Call) agents.Report) {
		var all sync.WaitGroup
		for _, c := range calls {
			all.Go(func() { operate(b.Context(), c) })
		}
		all.Wait()
	}

	var start, recheck time.Duration
	b.ReportAllocs()
	for b.Loop() {
		began := time.Now()
		forAll(a.Start)
		start += time.Since(began)
		began = time.Now()
		a.Arm(b.Context(), list, lasting(time.Minute), true)
		recheck += time.Since(began)
		forAll(a.Stop)
	}
	b.ReportMetric(start.Seconds()*1000/float64(b.N), "start-ms/op")
	b.ReportMetric(recheck.Seconds()*1000/float64(b.N), "recheck-ms/op")
}
