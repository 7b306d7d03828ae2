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
	"haven/control/health"
)

// This file has the steps that an operator takes.

// found runs `haven init`.
func (t *turn) found() error {
	for _, m := range t.machines { // the daemon of an earlier attempt may just have been slow to answer
		if err := m.reinstall(t.ctx); err != nil {
			return err
		}
	}
	return t.on.do(t.ctx, "haven init --address "+t.on.Address(0).String())
}

func (t *turn) join() error {
	// A witness cannot invite.
	inviters := slices.DeleteFunc(slices.Clone(t.members), func(m *machine) bool { return m == t.witness })
	host := pick(t.dice, inviters)
	host.repair(t.ctx, "tcp-closed") // a join needs TCP
	if err := t.on.reinstall(t.ctx); err != nil {
		return err
	}
	var invited control.Invitation
	if err := host.ask(t.ctx, "invite", &invited); err != nil {
		return err
	}
	witness := t.shape.witnesses > 0 && t.witness == nil && len(t.members) == t.shape.nodes
	return t.on.do(t.ctx, fmt.Sprintf("echo %s | haven join --witness=%t %s", invited.Token, witness, host.Address(0)))
}

// edit changes the configuration in force, and writes it to path. It returns the digest of its base.
func (t *turn) edit(on *machine, path string, change func(*file)) (base string, err error) {
	var now control.Configuration
	if err := on.ask(t.ctx, "configure show", &now); err != nil {
		return "", err
	}
	if now.Digest == "" {
		return "", errors.New("the daemon shows no configuration")
	}

	f := fileOf(&now.InForce)
	f.large = t.dice.IntN(2) == 0
	f.mark = upTo(t.dice, time.Second/2)
	change(f)
	return now.Digest, on.Put(t.ctx, path, []byte(f.text(t.lab.Dir())), 0o600)
}

// applyOn applies a change, unless somebody else has changed the configuration meanwhile.
func (t *turn) applyOn(on *machine, change func(*file)) error {
	on = t.ordersFor(on)
	path := fmt.Sprintf("/root/new-%d.toml", t.dice.Uint32())
	base, err := t.edit(on, path, change)
	if err != nil {
		return err
	}
	return on.do(t.ctx, "haven configure apply --force --timeout 15s --from "+base+" "+path)
}

// toggle adds or removes a group by way of put. If put succeeds, the audit expects that change.
func (t *turn) toggle(based bool, put func(change func(*file)) error) error {
	g := lastFixed + 1 + group(t.dice.IntN(int(lastGroup-lastFixed)))
	added := false
	err := put(func(f *file) {
		for fixed := group(1); fixed <= lastFixed; fixed++ {
			f.groups[fixed] = cmp.Or(f.groups[fixed], pick(t.dice, f.owners()))
		}
		added = f.groups[g] == ""
		if added {
			f.groups[g] = pick(t.dice, f.owners())
		} else {
			delete(f.groups, g)
		}
	})
	t.ledger.note(edit{group: g, added: added, acknowledged: err == nil, based: based})
	return err
}

func (t *turn) apply() error {
	return t.toggle(true, func(change func(*file)) error { return t.applyOn(t.on, change) })
}

// applyTypo gives a node an address that it does not have. Only that node can refuse it. If it is
// offline, the typo stays until the status reports it: no command can know the right address.
func (t *turn) applyTypo() error {
	const typo = "10.77.1.21"
	var right string
	err := t.applyOn(t.on, func(f *file) {
		n := &f.nodes[t.dice.IntN(len(f.nodes))]
		right = n.Addresses[0]
		n.Addresses = []string{typo}
	})
	exit, exited := errors.AsType[exitError](err)
	refused := exited && exit.code == int(api.CodeBadConfig)
	if right == "" || refused {
		return nil
	}

	correct := fmt.Sprintf("haven configure show | grep -qF %s && haven configure show | sed s/%[1]s/%s/ | haven configure apply --force -",
		typo, right)
	for _, m := range t.members {
		_ = m.suffer(t.ctx, t.name, fault{"true", correct}) // also on a machine that is off
	}
	return err
}

func (t *turn) editAndReload() error {
	return t.toggle(false, func(change func(*file)) error {
		if _, err := t.edit(t.on, configFile, change); err != nil {
			return err
		}
		return t.reload()
	})
}

func (t *turn) reload() error { return t.on.do(t.ctx, "systemctl reload havend") }

// mayGo reports whether the cluster has a node for its groups without t.on.
func (t *turn) mayGo() bool {
	return slices.ContainsFunc(t.members, func(m *machine) bool { return m != t.on && m != t.witness })
}

func (t *turn) leave() error {
	if !t.mayGo() {
		return errSkipped
	}
	if t.on == t.witness { // it cannot remove itself
		return t.applyOn(t.another(), func(f *file) {
			f.nodes = slices.DeleteFunc(f.nodes, func(n config.Node) bool { return n.Name == t.on.Name() })
		})
	}
	if err := t.applyOn(t.on, func(f *file) { f.avoid(t.on.Name()) }); err != nil {
		return err
	}
	return t.on.do(t.ctx, "haven leave --force --timeout 15s")
}

// lose switches t.on off, and calls then with another member once that one has noticed. Nothing
// switches the machine on meanwhile, so the operator may confirm that it is off.
func (t *turn) lose(then func(other *machine) error) error {
	if !t.mayGo() {
		return errSkipped
	}
	other := t.another()
	t.on.power.Lock()
	defer t.on.power.Unlock()
	_ = t.on.PowerCut()

	isOffline := func(n api.NodeStatus) bool { return n.Name == t.on.Name() && !health.Present(n) }
	deadline := time.Now().Add(10 * time.Second)
	for time.Now().Before(deadline) && other.isOn() && t.ctx.Err() == nil {
		var r control.Report
		err := other.ask(t.ctx, "status", &r)
		if err == nil && r.Quorum && slices.ContainsFunc(r.Nodes, isOffline) {
			return then(other)
		}
		t.pause(poll)
	}
	return fmt.Errorf("%s does not go on without it", other.Name())
}

// forget runs `haven node forget` for a lost node. It comes back with its old disk, or with an empty one.
func (t *turn) forget() error {
	return t.lose(func(other *machine) error {
		if err := other.do(t.ctx, "haven node forget --force "+t.on.Name()); err != nil {
			return err
		}
		if t.dice.IntN(2) == 0 {
			return nil
		}

		t.say("%s gets an empty disk", t.on.Name())
		if err := t.on.PowerOn(t.ctx); err != nil {
			return err
		}
		// Its files are put back by hand.
		text, err := other.output(t.ctx, "haven configure show")
		if err == nil {
			err = t.on.Put(t.ctx, configFile, []byte(text+"\n"), 0o600)
		}
		if err == nil {
			t.on.repair(t.ctx)
			err = t.on.do(t.ctx, "rm -rf /var/lib/haven")
		}
		return errors.Join(err, t.on.PowerCut())
	})
}

// remove takes a lost node out of the configuration. It comes back with its old disk all the same.
func (t *turn) remove() error {
	if !t.keying.TryLock() {
		return errSkipped
	}
	defer t.keying.Unlock()
	return t.lose(func(other *machine) error {
		if err := other.do(t.ctx, "haven node confirm-fenced --force "+t.on.Name()); err != nil {
			return err
		}
		return t.applyOn(other, func(f *file) {
			f.avoid(t.on.Name())
			f.nodes = slices.DeleteFunc(f.nodes, func(n config.Node) bool { return n.Name == t.on.Name() })
		})
	})
}

// maintenance restarts the daemon during the maintenance of its node, of a group or of the cluster.
func (t *turn) maintenance() error {
	commands := pick(t.dice, [][]string{
		{"haven node maintenance", "systemctl restart havend", "haven node ready"},
		{"haven node maintenance --all", "systemctl restart havend", "haven node ready --all"},
		{"haven resource maintenance g1 on", "sleep 0.5", "haven resource maintenance g1 off"},
	})
	t.say("%s", strings.Join(commands, "; "))
	return t.on.do(t.ctx, strings.Join(commands, " && "))
}

func (t *turn) reboot() error {
	t.on.power.Lock()
	defer t.on.power.Unlock()
	err := t.on.shutDown(t.ctx)
	t.pause(upTo(t.dice, time.Second))
	return errors.Join(err, t.on.boot(t.ctx))
}
