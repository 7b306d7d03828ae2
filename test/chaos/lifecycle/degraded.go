package main

import (
	"fmt"
	"slices"
	"time"
)

// This file has the steps that leave a machine slow or hard to reach, but alive. Each waits until the status can have
// noticed. If that still says OK, the audit demands a failover in the predicted time with the fault in place.

// How long the status may take to notice a slow disk, and a bad path.
const (
	diskEvidenceTime = 30 * time.Second
	pathEvidenceTime = 15 * time.Second
)

// slowDisk delays every sync of the daemon, and of its successors.
func (t *stepRun) slowDisk() error {
	latency := pick(t.random, []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, time.Second})
	t.logf("a sync takes %s on %s", latency, t.target.Name())
	tracer := fmt.Sprintf("strace -f -qq -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_exit=%d -p %s",
		latency.Microseconds(), daemonPID)
	return t.degrade(diskEvidenceTime, fault{
		begin: "setsid sh -c 'echo $$ >/run/tracer.pid; while :; do " + tracer + "; sleep 0.2; done' >/dev/null 2>&1 &",
		// On SIGTERM strace detaches the threads one by one. It deadlocks on one that is in vfork, and the daemon stays frozen.
		end: "kill -KILL -$(cat /run/tracer.pid)",
	})
}

// losePackets drops some of the cluster's packets to a machine.
func (t *stepRun) losePackets() error {
	percent := pick(t.random, []int{2, 10, 20})
	t.logf("%s loses %d %% of its packets", t.target.Name(), percent)
	return t.degrade(pathEvidenceTime, dropInput("loss", fmt.Sprintf("udp dport 694 numgen random mod 100 < %d", percent)))
}

// cutPath lets two members reach each other only through the third.
func (t *stepRun) cutPath() error {
	if len(t.members) < 3 {
		return errSkipped
	}
	others := slices.DeleteFunc(slices.Clone(t.members), func(m *machine) bool { return m == t.target })
	peer := pick(t.random, others)
	t.logf("%s gets no packets from %s", t.target.Name(), peer.Name())
	return t.degrade(pathEvidenceTime, dropInput("path", "ip saddr "+peer.Address(0).String()))
}

func (t *stepRun) degrade(evidenceTime time.Duration, f fault) error {
	if err := t.target.inject(t.ctx, t.name, f); err != nil {
		return err
	}
	t.pause(evidenceTime)
	return nil
}

// dropInput returns the fault that drops the incoming packets that match an nftables expression.
func dropInput(table, match string) fault {
	const rules = "add table ip %[1]s; add chain ip %[1]s input { type filter hook input priority 0; }; " +
		"add rule ip %[1]s input %[2]s drop"
	return fault{
		begin: "nft '" + fmt.Sprintf(rules, table, match) + "'",
		end:   "nft delete table ip " + table,
	}
}
