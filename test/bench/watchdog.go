package main

import (
	"fmt"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// stubScript is a resource script that only remembers whether it is started. Its name decides whether
// Haven takes it for storage. It has the default timeouts.
const stubScript = `#!/bin/sh
mark=/run/started.${0##*/}
case $1 in
start) : >"$mark" ;;
stop) rm -f "$mark" ;;
status) if [ -e "$mark" ]; then echo running; else echo stopped; fi ;;
esac
`

// havenWithWatchdog is Haven with the default heartbeats, a watchdog as its only fencing, and the group "data".
func havenWithWatchdog(p testcluster.Programs, watchdog time.Duration, line string) product {
	text := fmt.Sprintf("cluster = \"bench\"\n%s[watchdog]\ndevice = %q\ntimeout = %q\n[groups]\ndata = %q\n",
		testcluster.NodesSection(nodes, "w1", 1), lab.WatchdogDevice, watchdog, line)
	h := haven(p, nodes, text, 1)
	h.machine = lab.NodeSpec{Watchdog: watchdog, Etc: map[string]string{}}
	for _, name := range []string{"Raid1", "LVM", "apache"} {
		h.machine.Etc["ha.d/resource.d/"+name] = stubScript
	}
	return h
}

// frozenOwner measures the time from freezing the owner of storage until that runs on the other node.
// Each run has a new cluster. The owner is then the coordinator too, which is the slower case.
func frozenOwner(t *table, p testcluster.Programs, runs int) error {
	var times []time.Duration
	for range reducedRuns(runs) {
		err := havenWithWatchdog(p, 5*time.Second, "n1 Raid1").withSite(func(s *site) error {
			if err := s.Start(); err != nil {
				return err
			}
			if err := s.awaitStandby(); err != nil {
				return err
			}
			c := s.daemons.(havenDaemons)
			if err := c.Runs("n2", "data", "n1"); err != nil {
				return err
			}

			begin := time.Now()
			if err := s.lab.Node("n1").Pause(); err != nil {
				return err
			}
			err := lab.Eventually(timeout, func() error { return c.Runs("n2", "data", "n2") })
			times = append(times, time.Since(begin))
			if err == nil && len(s.lab.Node("n1").Resets()) == 0 {
				return fmt.Errorf("the storage runs on n2 after %v, and the watchdog has not reset n1", time.Since(begin))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	t.row("storage, owner frozen, watchdog of 5 s: runs elsewhere", times, limits{highest: 12 * time.Second})
	t.note("  sbd: 12 s (by its rule, not measured)")
	return nil
}
