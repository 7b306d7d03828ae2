package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/test/chaos/draft"
	"haven/test/chaos/ledger"
	"haven/test/chaos/remedy"
	"haven/test/chaos/site"
)

// This file has what an operator does to the members of a cluster.

const renewScript = "haven node renew --timeout 15s"

// readOnlyScript queries the read-only socket while streams are open on it, and tries to send a request there.
// No response may have a program's output or a group's line.
// The audit then finds whether the daemon, or a later one, has been harmed.
const readOnlyScript = `set -e
look="haven --socket /run/haven/haven-read.sock"
for i in 1 2 3 4; do timeout 0.5 $look status --watch >/dev/null 2>&1 & done
for words in status history link; do $look $words >/dev/null; done
$look status -s | grep -q '^CLUSTER [A-Z]*: [^|]* | problems='
for words in status history; do if $look --json $words | grep -E '"(output|line|ended)": ?"[^"]'; then exit 1; fi; done
$look node standby || [ $? = 77 ]
wait`

// initCluster runs `haven init`.
func (t *actor) initCluster() error {
	for _, m := range t.site.Machines { // the daemon of an earlier attempt may just have been slow to answer
		if err := m.Reinstall(t.ctx); err != nil {
			return err
		}
	}
	return t.exec("haven init --address " + t.target.Address(0).String())
}

func (t *actor) join() error {
	host := t.anyNode()              // a witness cannot invite
	host.Repair(t.ctx, "tcp-closed") // a join needs TCP
	if err := t.target.Reinstall(t.ctx); err != nil {
		return err
	}
	var invited control.Invitation
	if err := host.Query(t.ctx, "invite", &invited); err != nil {
		return err
	}
	witness := t.shape.witness && t.witness == nil && len(t.members) == t.shape.nodes
	return t.exec(fmt.Sprintf("echo %s | haven join --witness=%t %s", invited.Token, witness, host.Address(0)))
}

// joinAgain runs init or join on a machine that is a node. If it has left meanwhile, both fail: one lacks a token, the
// other an address.
func (t *actor) joinAgain() error {
	if t.target != t.witness && t.random.IntN(2) == 0 {
		return t.exec("haven init")
	}
	return t.exec(fmt.Sprintf("haven join --witness=%t %s </dev/null", t.target == t.witness, pick(t.random, t.members).Address(0)))
}

func (t *actor) leave() error {
	other := t.otherNode()
	if other == nil {
		return errSkipped
	}
	if t.target == t.witness { // it cannot remove itself
		return t.applyOn(other, func(f *draft.File) { f.RemoveNode(t.target.Name()) })
	}
	if err := t.applyOn(t.target, func(f *draft.File) { f.Avoid(t.target.Name()) }); err != nil {
		return err
	}
	return t.exec("haven leave --force --timeout 15s")
}

// awaitStatus reports whether the status of a machine fulfills a condition in time, and before the machine is switched
// off.
func (t *actor) awaitStatus(m *site.Machine, timeout time.Duration, condition func(control.Report) bool) bool {
	deadline := time.Now().Add(timeout)
	for time.Now().Before(deadline) && m.IsOn() && t.ctx.Err() == nil {
		var r control.Report
		if m.Query(t.ctx, "status", &r) == nil && condition(r) {
			return true
		}
		t.pause(300 * time.Millisecond)
	}
	return false
}

// withTargetOffline switches the target off, and calls then with another node once that one has noticed. Nothing
// switches the machine on meanwhile, so the operator may confirm that it is off.
func (t *actor) withTargetOffline(then func(other *site.Machine) error) error {
	other := t.otherNode()
	if other == nil {
		return errSkipped
	}
	t.target.KeepOff.Lock()
	defer t.target.KeepOff.Unlock()
	t.target.PowerCut()

	hasNoticed := func(r control.Report) bool {
		n, found := r.FindNode(t.target.Name())
		return r.Quorum && found && !n.IsPresent()
	}
	if !t.awaitStatus(other, 10*time.Second, hasNoticed) {
		return fmt.Errorf("%s does not go on without it", other)
	}
	return then(other)
}

// declareOff runs a command that declares the target powered off. Just after the power cut it may be told to try again.
func (t *actor) declareOff(other *site.Machine, command string) error {
	const longestDeadtime = 3 * time.Second // of timings
	script := command + " --force --no-wait " + t.target.Name()
	if err := other.Exec(t.ctx, script); exitCode(err) != int(api.CodeAgain) {
		return err
	}
	t.pause(longestDeadtime)
	return other.Exec(t.ctx, script)
}

// forget runs `haven node forget` for a lost node. It comes back with its old disk, or with an empty one.
func (t *actor) forget() error {
	return t.withTargetOffline(func(other *site.Machine) error {
		if err := t.declareOff(other, "haven node forget"); err != nil || t.random.IntN(2) == 0 {
			return err
		}

		t.logf("%s gets an empty disk", t.target)
		defer t.target.PowerCut()
		if err := t.target.PowerOn(); err != nil {
			return err
		}
		// Its files are put back by hand.
		text, err := other.Output(t.ctx, "haven configure show")
		if err != nil {
			return err
		}
		if err := t.target.Put(t.ctx, site.ConfigFile, text+"\n", 0o600); err != nil {
			return err
		}
		t.target.Repair(t.ctx)
		return t.exec("rm -rf " + site.StateDir)
	})
}

// remove takes a lost node out of the configuration. It comes back with its old disk all the same.
func (t *actor) remove() error {
	if !t.keyMu.TryLock() {
		return errSkipped
	}
	defer t.keyMu.Unlock()
	return t.withTargetOffline(func(other *site.Machine) error {
		if err := t.declareOff(other, "haven node confirm-fenced"); err != nil {
			return err
		}
		return t.applyOn(other, func(f *draft.File) { f.RemoveNode(t.target.Name()) })
	})
}

// replace loses a machine with its disk, and lets a fresh one join under its name. The operator retries a failed or
// interrupted join until it succeeds.
func (t *actor) replace() error {
	return t.withTargetOffline(func(*site.Machine) error {
		uninterrupted := *t
		uninterrupted.ctx = t.cluster.ctx // only the first join can be killed
		// The power may be cut meanwhile.
		err := t.await(site.CommandTimeout, func() error {
			return errors.Join(t.target.PowerOn(), t.target.Reinstall(uninterrupted.ctx))
		})
		t.target.PowerCut()
		if err != nil {
			return err
		}

		first := t.joinAsReplacement()
		if first == nil {
			return nil
		}
		return errors.Join(first, t.await(site.CommandTimeout, func() error {
			t.logf("the join is repeated")
			t.repair()
			uninterrupted.pause(time.Second)
			return uninterrupted.joinAsReplacement()
		}))
	})
}

// joinAsReplacement runs haven join on the target, with a token of the first node that makes one.
func (t *actor) joinAsReplacement() error {
	for _, m := range t.others() {
		if m.KeepOff.TryLock() {
			_ = m.Boot() // if it stays off, the join fails
			m.KeepOff.Unlock()
		}
	}
	// A join that was nearly finished needs no token.
	invited := control.Invitation{Token: "none", Address: t.target.Address(0).String()}
	for _, m := range without(t.others(), t.witness) {
		var invitation control.Invitation
		if err := m.Query(t.ctx, "invite", &invitation); err == nil {
			invited = invitation
			break
		}
		if !t.target.IsOn() || t.exec("test ! -e "+site.ConfigFile) == nil { // as the refusal advises
			_ = m.Exec(t.ctx, "haven node confirm-fenced --force --no-wait "+t.target.Name())
			t.cancelStuckConfiguration(m)
		}
	}

	if err := t.target.Boot(); err != nil {
		return err
	}
	return t.exec(fmt.Sprintf("echo %s | haven join --witness=%t %s", invited.Token, t.target == t.witness, invited.Address))
}

// cancelStuckConfiguration cancels a configuration that stays pending, such as the removal of another node that needs
// the vote of the lost one.
func (t *actor) cancelStuckConfiguration(m *site.Machine) {
	before, err := m.Status(t.ctx)
	if err != nil || before.Pending == "" {
		return
	}
	t.pause(10 * time.Second)
	if after, err := m.Status(t.ctx); err == nil && after.Pending == before.Pending {
		t.runFix(remedy.Command{Node: m.Name(), Line: "haven configure rollback"})
	}
}

// loseMajority powers all other members off, and tells the target to continue without them. They come back with their
// old disks after that command has returned.
func (t *actor) loseMajority() error {
	if len(t.members) < 3 {
		return errSkipped
	}
	var names []string
	for _, m := range t.others() {
		// Never wait for a lock: a concurrent action may hold one, which could deadlock.
		if !m.KeepOff.TryLock() {
			return errSkipped
		}
		defer m.KeepOff.Unlock()
		names = append(names, m.Name())
	}
	t.edits.Record(ledger.Edit{}) // like an edit without a base: a concurrent one may be lost with the majority
	for _, m := range t.others() {
		m.PowerCut()
	}

	namesAll := func(r control.Report) bool { return len(without(names, r.Lost...)) == 0 }
	if !t.awaitStatus(t.target, 15*time.Second, namesAll) {
		return fmt.Errorf("%s does not name the lost voters", t.target)
	}
	return t.exec("haven node confirm-fenced --force --no-wait " + strings.Join(names, " "))
}

// maintenance restarts the daemon during the maintenance of its node, of a group or of the cluster.
func (t *actor) maintenance() error {
	ofGroup := "haven resource maintenance " + t.active.NameOf(1)
	commands := pick(t.random, [][]string{
		{"haven node maintenance", "systemctl restart havend", "haven node ready --yes --no-wait"},
		{"haven node maintenance --all", "systemctl restart havend", "haven node ready --all --yes --no-wait"},
		{ofGroup + " on", "sleep 0.5", ofGroup + " off --yes --no-wait"},
	})
	t.logf("%s", strings.Join(commands, "; "))
	return t.exec(strings.Join(commands, " && "))
}

// stopCluster stops the whole cluster, checks that no group runs, and starts it again. After an interruption the
// cluster may stay stopped, and the status must say how to start it.
func (t *actor) stopCluster() error {
	if t.random.IntN(3) == 0 {
		return t.exec("haven cluster restart --all --timeout 15s")
	}
	if err := t.exec("haven cluster stop --all --timeout 15s"); err != nil {
		return err
	}
	for _, line := range t.active.Lines {
		if owner := t.ownerOf(line); owner != nil {
			return fmt.Errorf("the cluster is stopped, but %s runs on %s", line.Name, owner)
		}
	}
	return cmp.Or(t.otherNode(), t.target).Exec(t.ctx, "haven cluster start --all --timeout 15s")
}

// rotateKey replaces the key, sometimes from two nodes at once. Then at least one may fail.
func (t *actor) rotateKey() error {
	// A node that is removed while it is off needs a valid key to learn of its removal.
	if !t.keyMu.TryRLock() {
		return errSkipped
	}
	defer t.keyMu.RUnlock()
	if slices.ContainsFunc(t.members, func(m *site.Machine) bool { return !m.IsOn() }) {
		return errSkipped
	}

	const script = "haven key rotate"
	other := t.otherNode()
	if other == nil || t.random.IntN(3) > 0 {
		return t.exec(script)
	}
	t.logf("rotate-key on %s too", other)
	ended := make(chan error)
	go func() { ended <- other.Exec(t.ctx, script) }()
	err := t.exec(script)
	if otherErr := <-ended; err != nil && otherErr != nil {
		return t.exec(script)
	}
	return nil
}

func (t *actor) reboot() error {
	t.target.KeepOff.Lock()
	defer t.target.KeepOff.Unlock()
	err := t.target.ShutDown()
	t.pause(randomDuration(t.random, time.Second))
	return errors.Join(err, t.target.Boot())
}
