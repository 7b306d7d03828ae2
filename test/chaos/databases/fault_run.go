package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"haven/internal/process"
)

// faultRun is one run of a fault. After the first error its methods do nothing, so a fault can be written as
// a plain sequence of calls.
type faultRun struct {
	*site
	fault      fault
	ctx        context.Context
	random     *rand.Rand
	before     primary
	oldPrimary string   // the node of before
	replicas   []string // the other nodes, in random order
	repairs    []func()
	err        error

	// What the fault has cost, as of Audit:
	outage time.Duration // for the writers at the virtual IP
	direct time.Duration // for the writers at the nodes' own addresses
}

func (s *site) newFaultRun(f fault, random *rand.Rand) *faultRun {
	s.since = time.Now()
	t := &faultRun{site: s, fault: f, random: random, before: s.primary, oldPrimary: s.primary.node, replicas: without(s.Nodes, s.primary.node)}
	random.Shuffle(len(t.replicas), func(i, j int) { t.replicas[i], t.replicas[j] = t.replicas[j], t.replicas[i] })
	return t
}

func (t *faultRun) Name() string { return t.fault.name }

// Inject injects the fault, and repairs what only a person can.
func (t *faultRun) Inject(ctx context.Context) error {
	t.ctx = ctx
	t.log.Printf("===== %s; the primary is %s", t.fault.name, t.oldPrimary)
	t.fault.inject(t)
	t.repair()
	return t.withSinglePrimary(t.err)
}

func (t *faultRun) Converge(ctx context.Context) error {
	return t.withSinglePrimary(t.awaitHealthy(ctx))
}

// withSinglePrimary adds an error if two servers have taken writes at once so far. That may be the cause of err.
func (t *faultRun) withSinglePrimary(err error) error {
	return errors.Join(checkSinglePrimary(t.client.ledger.since(t.since)), err)
}

func (t *faultRun) Audit(ctx context.Context) error {
	if t.fault.effect == none && t.primary != t.before {
		return fmt.Errorf("it must not disturb the primary on %s, but there was a promotion on %s", t.oldPrimary, t.primary.node)
	}
	writes := t.client.ledger.since(t.since)
	t.outage = longestOutage(writes, t.since, true)
	t.direct = longestOutage(writes, t.since, false)
	return t.manager.removeOldData(ctx)
}

// step runs do, unless an earlier step has failed.
func (t *faultRun) step(do func() error) {
	if t.err == nil {
		t.err = do()
	}
}

// onRepair registers a function that undoes a part of the fault.
func (t *faultRun) onRepair(repair func()) { t.repairs = append(t.repairs, repair) }

// repair ends all parts of the fault, the last one first.
func (t *faultRun) repair() {
	for _, repair := range slices.Backward(t.repairs) {
		repair()
	}
	t.repairs = nil
}

func (t *faultRun) sh(host, script string) {
	t.step(func() error { return t.run(t.ctx, host, script) })
}

func (t *faultRun) coinFlip() bool { return t.random.IntN(2) == 0 }

func (t *faultRun) wait(d time.Duration) { t.step(func() error { return process.Pause(t.ctx, d) }) }

func (t *faultRun) waitUpTo(d time.Duration) { t.wait(time.Duration(t.random.Int64N(int64(d)))) }

// waitFor waits until a condition holds, but no longer than d.
func (t *faultRun) waitFor(d time.Duration, condition func() bool) {
	deadline := time.Now().Add(d)
	for t.err == nil && time.Now().Before(deadline) && !condition() {
		t.wait(pollInterval / 10)
	}
}

// expect waits until a matching write, sent from now on, is acknowledged at a node's own address.
func (t *faultRun) expect(what string, matches func(write) bool) {
	now := time.Now()
	t.step(func() error {
		defer t.log.Printf("waited until %s", what)
		return t.await(t.ctx, func() error {
			if !t.acceptedWrite(now, func(w write) bool { return w.to != virtualIP && matches(w) }) {
				return fmt.Errorf("it is not true that %s", what)
			}
			return nil
		})
	})
}

func (t *faultRun) expectWrites() { t.expect("writes go on", func(write) bool { return true }) }

func (t *faultRun) expectFailover() {
	t.expect("another node takes writes", func(w write) bool { return w.to != t.oldPrimary })
}

// allowFailover gives the others time to take over. Whether they may depends on what they have received.
// Meanwhile the operator follows the status.
func (t *faultRun) allowFailover(d time.Duration) {
	now := time.Now()
	isFailover := func(w write) bool { return w.to != t.oldPrimary && w.to != virtualIP }
	for t.err == nil && time.Since(now) < d && !t.acceptedWrite(now, isFailover) {
		t.manager.applyFixes(t.ctx)
		t.wait(pollInterval)
	}
}

func (t *faultRun) powerCut(host string) {
	t.step(func() error {
		t.log.Printf("power cut of %s", host)
		return t.Container(host).PowerCut()
	})
}

func (t *faultRun) powerOn(host string) {
	t.step(func() error {
		t.log.Printf("power on of %s", host)
		return t.Container(host).PowerOn(t.ctx)
	})
}

// powerOffUntilRepair cuts a host's power until the repair.
func (t *faultRun) powerOffUntilRepair(host string) {
	t.powerCut(host)
	t.onRepair(func() { t.powerOn(host) })
}

// unplug pulls a host's cable until the repair.
func (t *faultRun) unplug(host string) {
	t.step(func() error {
		t.log.Printf("cable of %s out", host)
		return t.Container(host).Cut(1)
	})
	t.onRepair(func() {
		t.step(func() error {
			t.log.Printf("cable of %s in", host)
			return t.Container(host).Join(1)
		})
	})
}

// signal sends a signal to the PIDs that the script processes prints, and saves them in /run/signalled.
func (t *faultRun) signal(host, signal, processes string) {
	t.sh(host, fmt.Sprintf("{ %s; } | grep -vx 0 >/run/signalled && { kill -%s $(cat /run/signalled) || true; }",
		processes, signal))
}

// freeze stops processes until the repair. Haven may kill them before.
func (t *faultRun) freeze(host, processes string) {
	t.signal(host, "STOP", processes)
	t.onRepair(func() { t.sh(host, "[ ! -e /run/signalled ] || kill -CONT $(cat /run/signalled) || true") })
}

// serverPIDs is a script that prints all processes of the server.
func (t *faultRun) serverPIDs() string {
	return "main=$(" + t.engine.mainPID + " | grep -vx 0) && echo $main && pgrep -P $main"
}

// drop silently discards what a host sends to others, until the repair. Each selector of ip-rule(8) chooses
// packets; without any, all are discarded. They go to a router that does not exist.
func (t *faultRun) drop(host string, to []string, selectors ...string) {
	script := []string{
		"ip neigh replace 10.77.1.250 lladdr 02:77:de:ad:00:00 dev eth0 nud permanent",
		"ip route replace default via 10.77.1.250 table 9",
	}
	if len(selectors) == 0 {
		selectors = []string{""}
	}
	for _, other := range to {
		for _, selector := range selectors {
			script = append(script, fmt.Sprintf("ip rule add to %s %s table 9", t.client.addresses[other], selector))
		}
	}
	t.sh(host, strings.Join(script, " && "))
	t.onRepair(func() { t.sh(host, "while ip rule del table 9; do :; done") })
}

// partition drops the packets between a host and others, in both directions. The client still reaches all.
func (t *faultRun) partition(host string, others []string, selectors ...string) {
	t.drop(host, others, selectors...)
	for _, other := range others {
		t.drop(other, []string{host}, selectors...)
	}
}

// cutReplication separates only the database's connections.
func (t *faultRun) cutReplication(host string, others []string) {
	const tcp = "ipproto 6" // not every host has /etc/protocols
	t.partition(host, others, fmt.Sprint(tcp, " sport ", t.engine.port), fmt.Sprint(tcp, " dport ", t.engine.port))
}

// fillDisk leaves no free space on the file system of the directory that a script prints, until the repair.
func (t *faultRun) fillDisk(host, directory string) {
	t.sh(host, `findmnt -no TARGET -T "$(`+directory+`)" | tail -1 >/run/full && `+
		`until mount -o remount,size=$(($(df -B1 --output=used $(cat /run/full) | tail -1))) $(cat /run/full); do sleep 0.01; done`)
	t.onRepair(func() { t.sh(host, "mount -o remount,size=50% $(cat /run/full)") })
}
