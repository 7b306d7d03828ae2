package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/test/chaos/campaign"
)

// This file has the steps that an operator takes.

// initCluster runs `haven init`.
func (t *stepRun) initCluster() error {
	for _, m := range t.machines { // the daemon of an earlier attempt may just have been slow to answer
		if err := m.reinstall(t.ctx); err != nil {
			return err
		}
	}
	return t.target.exec(t.ctx, "haven init --address "+t.target.Address(0).String())
}

func (t *stepRun) join() error {
	// A witness cannot invite.
	inviters := slices.DeleteFunc(slices.Clone(t.members), func(m *machine) bool { return m == t.witness })
	host := pick(t.random, inviters)
	host.repair(t.ctx, "tcp-closed") // a join needs TCP
	if err := t.target.reinstall(t.ctx); err != nil {
		return err
	}
	var invited control.Invitation
	if err := host.query(t.ctx, "invite", &invited); err != nil {
		return err
	}
	witness := t.shape.witnesses > 0 && t.witness == nil && len(t.members) == t.shape.nodes
	return t.target.exec(t.ctx, fmt.Sprintf("echo %s | haven join --witness=%t %s", invited.Token, witness, host.Address(0)))
}

// edit changes the configuration in force, and writes it to path. It returns the digest of its base.
func (t *stepRun) edit(on *machine, path string, change func(*file)) (base string, err error) {
	var now control.Configuration
	if err := on.query(t.ctx, "configure show", &now); err != nil {
		return "", err
	}
	if now.Digest == "" {
		return "", errors.New("the daemon shows no configuration")
	}

	f := fileOf(&now.Active)
	f.large = t.random.IntN(2) == 0
	f.warntimeOffset = randomDuration(t.random, time.Second/2)
	change(f)
	t.reclaim(f)
	return now.Digest, on.Put(t.ctx, path, []byte(f.text(t.lab.Dir())), 0o600)
}

// applyOn applies a change, unless somebody else has changed the configuration meanwhile.
func (t *stepRun) applyOn(on *machine, change func(*file)) error {
	on = t.commandNode(on)
	path := fmt.Sprintf("/root/new-%d.toml", t.random.Uint32())
	base, err := t.edit(on, path, change)
	if err != nil {
		return err
	}
	return on.exec(t.ctx, "haven configure apply --force --timeout 15s --from "+base+" "+path)
}

// toggleGroup adds or removes a group by way of put. If put succeeds, the audit expects that change.
func (t *stepRun) toggleGroup(based bool, put func(change func(*file)) error) error {
	g := lastFixed + 1 + group(t.random.IntN(int(lastGroup-lastFixed)))
	added := false
	err := put(func(f *file) {
		for fixed := group(1); fixed <= lastFixed; fixed++ {
			f.groups[fixed] = cmp.Or(f.groups[fixed], pick(t.random, f.eligibleNodes()))
		}
		added = f.groups[g] == ""
		if added {
			f.groups[g] = pick(t.random, f.eligibleNodes())
		} else {
			delete(f.groups, g)
		}
	})
	t.ledger.record(edit{group: g, added: added, acknowledged: err == nil, hasBase: based})
	return err
}

func (t *stepRun) apply() error {
	return t.toggleGroup(true, func(change func(*file)) error { return t.applyOn(t.target, change) })
}

// applyTypo gives a node an address that it does not have. Only that node can refuse it. If it is
// offline, the typo stays until the status reports it: no command can know the right address.
func (t *stepRun) applyTypo() error {
	const typo = "10.77.1.21"
	var right string
	err := t.applyOn(t.target, func(f *file) {
		n := &f.nodes[t.random.IntN(len(f.nodes))]
		right = n.Addresses[0]
		n.Addresses = []string{typo}
	})
	exit, exited := errors.AsType[campaign.ExitError](err)
	refused := exited && exit.Code == int(api.CodeBadConfig)
	if right == "" || refused {
		return nil
	}

	correct := fmt.Sprintf("haven configure show | grep -qF %s && haven configure show | sed s/%[1]s/%s/ | haven configure apply --force -",
		typo, right)
	for _, m := range t.members {
		_ = m.inject(t.ctx, t.name, fault{"true", correct}) // also on a machine that is off
	}
	return err
}

func (t *stepRun) editAndReload() error {
	return t.toggleGroup(false, func(change func(*file)) error {
		if _, err := t.edit(t.target, configFile, change); err != nil {
			return err
		}
		// A reload refuses to withdraw a virtual IP.
		return t.target.exec(t.ctx, "systemctl reload havend || haven configure apply --yes --no-wait")
	})
}

// editInEditor runs `haven configure edit`. Its editor replaces the text, unless the configuration has changed since
// that was prepared. Half of the commands get SIGINT, and must then have applied the edit or kept it.
func (t *stepRun) editInEditor() error {
	return t.toggleGroup(true, func(change func(*file)) error {
		dir := fmt.Sprintf("/root/edit-%d", t.random.Uint32())
		base, err := t.edit(t.target, dir+".toml", change)
		if err != nil {
			return err
		}
		limit := time.Minute
		if t.random.IntN(2) == 0 {
			limit = time.Millisecond + randomDuration(t.random, t.duration)
		}
		err = t.target.exec(t.ctx, fmt.Sprintf(`export XDG_STATE_HOME=%[1]s EDITOR='edit() { cp %[1]s.toml "$1" && touch %[1]s.saved; }; edit'
timeout --foreground -s INT %[2]f haven configure edit --force --timeout 15s --from %[3]s >%[1]s.out 2>&1 && exit
cat %[1]s.out
test ! -e %[1]s.saved || cmp %[1]s.toml %[1]s/haven-edits/* || grep -q 'is active' %[1]s.out || exit %[4]d
exit 1`, dir, limit.Seconds(), base, codeEditLost))
		exit, exited := errors.AsType[campaign.ExitError](err)
		if exited && exit.Code == codeEditLost {
			t.ledger.recordLoss(err)
		}
		if exited && limit < time.Minute {
			return errInterrupted
		}
		return err
	})
}

// codeEditLost is the exit code of editInEditor's script if the edit is neither active nor saved.
const codeEditLost = 99

// errInterrupted means that a step has interrupted its own command, which may have had its effect or not.
var errInterrupted = errors.New("interrupted")

// rollBack adds or removes a group, and takes that back. The previous version may be anybody's if another step runs
// at the same time, so it names its own change with --from.
func (t *stepRun) rollBack() error {
	var before, after control.Configuration
	if err := t.target.query(t.ctx, "configure show", &before); err != nil {
		return err
	}
	g := lastFixed + 1 + group(t.random.IntN(int(lastGroup-lastFixed)))
	had := fileOf(&before.Active).groups[g] != ""
	path := fmt.Sprintf("/root/new-%d.toml", t.random.Uint32())
	base, err := t.edit(t.target, path, func(f *file) {
		f.groups[g] = pick(t.random, f.eligibleNodes())
		if had {
			delete(f.groups, g)
		}
	})
	if err != nil || base != before.Digest {
		return cmp.Or(err, errSkipped)
	}

	t.ledger.record(edit{group: g, added: !had, hasBase: true})
	var applied control.Applied
	if err := t.target.query(t.ctx, "configure apply --force --no-wait --from "+base+" "+path, &applied); err != nil {
		return err
	}
	if err := t.target.exec(t.ctx, "haven configure rollback --force --timeout 15s --from "+applied.Digest); err != nil {
		return err
	}
	if err := t.target.query(t.ctx, "configure show", &after); err != nil || after.Digest == base {
		return err
	}
	return fmt.Errorf("the rollback has led to configuration %s, not to %s", after.Digest, base)
}

func (t *stepRun) reload() error { return t.target.exec(t.ctx, "systemctl reload havend") }

// canLoseTarget reports whether the cluster has a node for its groups without t.on.
func (t *stepRun) canLoseTarget() bool {
	return slices.ContainsFunc(t.members, func(m *machine) bool { return m != t.target && m != t.witness })
}

func (t *stepRun) leave() error {
	if !t.canLoseTarget() {
		return errSkipped
	}
	if t.target == t.witness { // it cannot remove itself
		return t.applyOn(t.otherNode(), func(f *file) {
			f.nodes = slices.DeleteFunc(f.nodes, func(n config.Node) bool { return n.Name == t.target.Name() })
		})
	}
	if err := t.applyOn(t.target, func(f *file) { f.avoid(t.target.Name()) }); err != nil {
		return err
	}
	return t.target.exec(t.ctx, "haven leave --force --timeout 15s")
}

// withTargetOffline switches t.target off, and calls then with another member once that one has noticed. Nothing
// switches the machine on meanwhile, so the operator may confirm that it is off.
func (t *stepRun) withTargetOffline(then func(other *machine) error) error {
	if !t.canLoseTarget() {
		return errSkipped
	}
	other := t.otherNode()
	t.target.power.Lock()
	defer t.target.power.Unlock()
	_ = t.target.PowerCut()

	isOffline := func(n api.NodeStatus) bool { return n.Name == t.target.Name() && !n.IsPresent() }
	deadline := time.Now().Add(10 * time.Second)
	for time.Now().Before(deadline) && other.isOn() && t.ctx.Err() == nil {
		var r control.Report
		err := other.query(t.ctx, "status", &r)
		if err == nil && r.Quorum && slices.ContainsFunc(r.Nodes, isOffline) {
			return then(other)
		}
		t.pause(pollInterval)
	}
	return fmt.Errorf("%s does not go on without it", other.Name())
}

// declareOff runs a command that declares t.target powered off. Just after the power cut it may be told to try again.
func (t *stepRun) declareOff(other *machine, command string) error {
	const longestDeadtime = 3 * time.Second // of timings
	script := command + " --force --no-wait " + t.target.Name()
	err := other.exec(t.ctx, script)
	if exit, ok := errors.AsType[campaign.ExitError](err); !ok || exit.Code != int(api.CodeAgain) {
		return err
	}
	t.pause(longestDeadtime)
	return other.exec(t.ctx, script)
}

// forget runs `haven node forget` for a lost node. It comes back with its old disk, or with an empty one.
func (t *stepRun) forget() error {
	return t.withTargetOffline(func(other *machine) error {
		if err := t.declareOff(other, "haven node forget"); err != nil {
			return err
		}
		if t.random.IntN(2) == 0 {
			return nil
		}

		t.logf("%s gets an empty disk", t.target.Name())
		if err := t.target.PowerOn(t.ctx); err != nil {
			return err
		}
		// Its files are put back by hand.
		text, err := other.output(t.ctx, "haven configure show")
		if err == nil {
			err = t.target.Put(t.ctx, configFile, []byte(text+"\n"), 0o600)
		}
		if err == nil {
			t.target.repair(t.ctx)
			err = t.target.exec(t.ctx, "rm -rf /var/lib/haven")
		}
		return errors.Join(err, t.target.PowerCut())
	})
}

// remove takes a lost node out of the configuration. It comes back with its old disk all the same.
func (t *stepRun) remove() error {
	if !t.keyMu.TryLock() {
		return errSkipped
	}
	defer t.keyMu.Unlock()
	return t.withTargetOffline(func(other *machine) error {
		if err := t.declareOff(other, "haven node confirm-fenced"); err != nil {
			return err
		}
		return t.applyOn(other, func(f *file) {
			f.avoid(t.target.Name())
			f.nodes = slices.DeleteFunc(f.nodes, func(n config.Node) bool { return n.Name == t.target.Name() })
		})
	})
}

// maintenance restarts the daemon during the maintenance of its node, of a group or of the cluster.
func (t *stepRun) maintenance() error {
	ofGroup := "haven resource maintenance " + t.active.nameOf(1)
	commands := pick(t.random, [][]string{
		{"haven node maintenance", "systemctl restart havend", "haven node ready --no-wait"},
		{"haven node maintenance --all", "systemctl restart havend", "haven node ready --all --no-wait"},
		{ofGroup + " on", "sleep 0.5", ofGroup + " off --no-wait"},
	})
	t.logf("%s", strings.Join(commands, "; "))
	return t.target.exec(t.ctx, strings.Join(commands, " && "))
}

// stopCluster stops the whole cluster, checks that no group serves, and starts it again. After an interruption the
// cluster may stay stopped, and the status must say how to start it.
func (t *stepRun) stopCluster() error {
	if t.random.IntN(3) == 0 {
		return t.target.exec(t.ctx, "haven cluster restart --all --timeout 15s")
	}
	if err := t.target.exec(t.ctx, "haven cluster stop --all --timeout 15s"); err != nil {
		return err
	}
	for _, g := range t.groups {
		if node, err := t.servingNode(g); err == nil {
			return fmt.Errorf("the cluster is stopped, but %s serves on %s", g.name(), node)
		}
	}
	starter := cmp.Or(t.otherNode(), t.target)
	return starter.exec(t.ctx, "haven cluster start --all --timeout 15s")
}

func (t *stepRun) reboot() error {
	t.target.power.Lock()
	defer t.target.power.Unlock()
	err := t.target.shutDown(t.ctx)
	t.pause(randomDuration(t.random, time.Second))
	return errors.Join(err, t.target.boot(t.ctx))
}
