package cluster_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/test/core/simulation"
	"haven/test/support/machine"
)

// A change of settings takes a few round trips, and a fault may come between any two of its messages. With a delay of
// 50 ms on the network, one moment in each 50 ms covers all of those windows. The simulation checks that no group
// runs twice. This test adds that the group runs in the end without an operator, and stays where it is if its node is healthy.
func TestFaultAtEachMomentOfAChangeOfSettings(t *testing.T) {
	machine.Slow(t)
	const (
		trio    = "cluster nodes=n1,n2,n3 profile=normal"
		address = "\ngroup web \"n2 10.0.9.1\""
		ipmi    = "\nfence ipmi targets=n1,n2,n3"
		longer  = "timing keepalive=5s deadtime=15s"
		shorter = "timing keepalive=250ms deadtime=1s"
	)
	ownerFails := []string{"cut n2", "crash n2"}
	ownerHangs := []string{"fail n2 web/httpd hang-stop\ncut n2"}
	briefCuts := []string{"cut n1>n2\nrun 200ms\nheal", "cut n2>n1\nrun 200ms\nheal"}
	othersFail := append([]string{"crash n1", "crash n3"}, briefCuts...)
	cases := []struct {
		name, cluster, change string
		moves, stays          []string // the faults after which the group must fail over, and must not
	}{
		{"longer timing", trio + address + " requires=quorum", longer, ownerFails, othersFail},
		{"shorter timing", trio + address + " requires=quorum", shorter, ownerFails, othersFail},
		{"longer timing in a pair", "cluster nodes=n1,n2 profile=normal" + address, longer, []string{"crash n2"}, briefCuts},
		{"shorter timing in a pair", "cluster nodes=n1,n2 profile=normal" + address, shorter, []string{"crash n2"}, briefCuts},
		{
			"longer timing in a pair that fences",
			"cluster nodes=n1,n2 profile=normal two_node=fence\nfence pdu targets=n1,n2" + address + " requires=fencing",
			longer, []string{"crash n2"}, briefCuts,
		},
		{"fencing to quorum", trio + ipmi + address + " requires=fencing", address + " requires=quorum", ownerFails, othersFail},
		{
			"nothing to quorum", trio + " watchdog=required,5s\ngroup web \"n2 httpd\" requires=nothing",
			`group web "n2 httpd" requires=quorum`, ownerFails, othersFail,
		},
		{
			"shorter stop time", trio + " watchdog=required,5s,30s\ngroup web \"n2 httpd\" requires=quorum stop=60s",
			"alter watchdog=required,5s", ownerHangs, nil,
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for moment := 25 * time.Millisecond; moment < time.Second; moment += 50 * time.Millisecond {
				play := func(fault string) (output string) {
					script := fmt.Sprintf("%s\nboot all\nrun 10s\ndelay 50ms\n\n%s\napply n1\nrun %s\n%s\nrun 70s\nowners\n",
						c.cluster, strings.TrimSpace(c.change), moment, fault)
					output, w := simulation.Play(script, simulation.Options{})
					if w.Violation() != nil || strings.Contains(output, "error:") {
						t.Fatalf("the script fails:\n%s", output)
					}
					return output
				}
				for _, fault := range c.moves {
					if output := play(fault); !strings.HasSuffix(output, "web: n1\n") {
						t.Fatalf("the group has not failed over:\n%s", output)
					}
				}
				for _, fault := range c.stays {
					output := play(fault)
					if strings.Count(output, " web/") != 1 || strings.Contains(output, "alone") || !strings.HasSuffix(output, "web: n2\n") {
						t.Fatalf("the change has disturbed a healthy node:\n%s", output)
					}
				}
			}
		})
	}
}
