package main

import (
	"strings"
	"testing"
	"time"
)

func TestTargets(t *testing.T) {
	const patroni = 4 * time.Second
	move := measurements[0]
	kill := measurements[1]
	for name, c := range map[string]struct {
		measurement
		load   string
		outage time.Duration
		missed bool
	}{
		"a move in half the time": {move, pgbench, patroni / 2, false},
		"a move barely ahead":     {move, pgbench, patroni * 3 / 4, true},
		"a slow idle move":        {move, idle, patroni / 2, true},
		"a failover far ahead":    {kill, pgbench, patroni / 2, false},
		"a failover barely ahead": {kill, pgbench, patroni * 7 / 8, true},
	} {
		ours := map[row][]time.Duration{{c.load, c.name}: {c.outage}}
		theirs := map[row][]time.Duration{{c.load, c.name}: {patroni}}
		got := c.format(c.load, outages{group: ours, direct: ours}, outages{direct: theirs})
		if strings.Contains(got, "MISSED") != c.missed {
			t.Errorf("%s: %s", name, got)
		}
	}
}
