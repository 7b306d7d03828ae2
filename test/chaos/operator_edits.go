package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/ledger"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
)

// This file has the edits of the configuration. Some have several commands to choose from, because those of crmsh and
// pcs make the new file by themselves.

// The fixed groups are in every file of a growing cluster. The others are added and removed at random.
var fixedGroups, changingGroups = draft.Groups[:2], draft.Groups[2:]

const reloadScript = "systemctl reload havend"

// show returns the configuration that is active on a machine, and its digest.
func (t *actor) show(on *site.Machine) (_ *draft.File, digest string, err error) {
	var shown control.Configuration
	if err := on.Query(t.ctx, "configure show", &shown); err != nil {
		return nil, "", err
	}
	if shown.Digest == "" {
		return nil, "", errors.New("the daemon shows no configuration")
	}
	return t.settings.Read(&shown.Active), shown.Digest, nil
}

// edit changes the configuration in force, and writes it to path. It returns the digest of its base.
func (t *actor) edit(on *site.Machine, path string, change func(*draft.File)) (base string, err error) {
	f, base, err := t.show(on)
	if err != nil {
		return "", err
	}
	f.Large = t.random.IntN(2) == 0
	f.Warntime = time.Second + randomDuration(t.random, time.Second/2)
	change(f)
	return base, on.Put(t.ctx, path, t.prepare(f), 0o600)
}

// newPath returns a path for a file that no other action uses.
func (t *actor) newPath() string { return fmt.Sprintf("/root/new-%d.toml", t.random.Uint32()) }

// applyOn applies a change, unless somebody else has changed the configuration meanwhile.
func (t *actor) applyOn(on *site.Machine, change func(*draft.File)) error {
	on = t.commandNode(on)
	path := t.newPath()
	base, err := t.edit(on, path, change)
	if err != nil {
		return err
	}
	return on.Exec(t.ctx, "haven configure apply --force --timeout 15s --from "+base+" "+path)
}

// toggleGroup adds or removes a group by way of put. If put succeeds, the audit expects that change.
func (t *actor) toggleGroup(hasBase bool, put func(change func(*draft.File)) error) error {
	g := pick(t.random, changingGroups)
	added := false
	err := put(func(f *draft.File) {
		for _, fixed := range fixedGroups {
			f.Add(fixed, pick(t.random, f.EligibleNodes()))
		}
		f.Toggle(g, pick(t.random, f.EligibleNodes()))
		added = f.Has(g)
	})
	t.edits.Record(ledger.Edit{Group: g, Added: added, Acknowledged: err == nil, HasBase: hasBase})
	return err
}

func (t *actor) apply() error {
	return t.toggleGroup(true, func(change func(*draft.File)) error { return t.applyOn(t.target, change) })
}

// exitCode returns the exit code of a script that has failed, or else 0.
func exitCode(err error) int {
	exit, _ := errors.AsType[campaign.ExitError](err)
	return exit.Code
}

// applyTypo gives a node an address that it does not have. Only that node can refuse it. If it is offline, the typo
// stays until the status reports it: no command can know the right address.
func (t *actor) applyTypo() error {
	const typo = "10.77.1.21"
	var right string
	err := t.applyOn(t.target, func(f *draft.File) {
		n := &f.Nodes[t.random.IntN(len(f.Nodes))]
		right = n.Addresses[0]
		n.Addresses = []string{typo}
	})
	if right == "" || exitCode(err) == int(api.CodeBadConfig) {
		return nil
	}

	correct := fmt.Sprintf("haven configure show | grep -qF %s && haven configure show | sed s/%[1]s/%s/ | haven configure apply --force -",
		typo, right)
	for _, m := range t.members {
		_ = m.Break(t.ctx, t.name, site.Damage{Begin: "true", End: correct}) // also on a machine that is off
	}
	return err
}

// timings are the choices of changeTiming. Each leaves room for a busy machine, and for the warntime of an edit.
var timings = []config.Timing{
	{Keepalive: 500 * time.Millisecond, Deadtime: 2 * time.Second},
	{Keepalive: 200 * time.Millisecond, Deadtime: 1600 * time.Millisecond},
	{Keepalive: 250 * time.Millisecond, Deadtime: 3 * time.Second},
	{Keepalive: 800 * time.Millisecond, Deadtime: 2500 * time.Millisecond},
}

func (t *actor) changeTiming() error {
	return t.applyOn(t.target, func(f *draft.File) { f.Timing = pick(t.random, timings) })
}

func (t *actor) editAndReload() error {
	return t.toggleGroup(false, func(change func(*draft.File)) error {
		if _, err := t.edit(t.target, site.ConfigFile, change); err != nil {
			return err
		}
		// A reload refuses to withdraw a virtual IP.
		return t.exec(reloadScript + " || haven configure apply --yes --no-wait")
	})
}

// editInEditor runs `haven configure edit`. Its editor replaces the text, unless the configuration has changed since
// that was prepared. Half of the commands get SIGINT, and must then have applied the edit or kept it.
func (t *actor) editInEditor() error {
	const codeEditLost = 99
	return t.toggleGroup(true, func(change func(*draft.File)) error {
		dir := fmt.Sprintf("/root/edit-%d", t.random.Uint32())
		base, err := t.edit(t.target, dir+".toml", change)
		if err != nil {
			return err
		}
		limit := time.Minute
		if t.random.IntN(2) == 0 {
			limit = time.Millisecond + randomDuration(t.random, t.duration)
		}
		err = t.exec(fmt.Sprintf(`export XDG_STATE_HOME=%[1]s EDITOR='edit() { cp %[1]s.toml "$1" && touch %[1]s.saved; }; edit'
timeout --foreground -s INT %[2]f haven configure edit --force --timeout 15s --from %[3]s >%[1]s.out 2>&1 && exit
cat %[1]s.out
test ! -e %[1]s.saved || cmp %[1]s.toml %[1]s/haven-edits/* || grep -q 'is active' %[1]s.out || exit %[4]d
exit 1`, dir, limit.Seconds(), base, codeEditLost))
		if exitCode(err) == codeEditLost {
			t.edits.RecordLoss(err)
		}
		if exitCode(err) != 0 && limit < time.Minute {
			return errInterrupted
		}
		return err
	})
}

// rollBack adds or removes a group, and takes that back. The previous version may be anybody's if another action runs
// at the same time, so it names its own change with --from.
func (t *actor) rollBack() error {
	g := pick(t.random, changingGroups)
	path := t.newPath()
	base, err := t.edit(t.target, path, func(f *draft.File) { f.Toggle(g, pick(t.random, f.EligibleNodes())) })
	if err != nil {
		return err
	}

	t.edits.Record(ledger.Edit{Group: g, HasBase: true})
	var applied control.Applied
	if err := t.target.Query(t.ctx, "configure apply --force --no-wait --from "+base+" "+path, &applied); err != nil {
		return err
	}
	if err := t.exec("haven configure rollback --force --timeout 15s --from " + applied.Digest); err != nil {
		return err
	}
	_, digest, err := t.show(t.target)
	if err != nil || digest == base {
		return err
	}
	return fmt.Errorf("the rollback has led to configuration %s, not to %s", digest, base)
}

// changeLine adds an address at any position in the line of a running group, or removes it. The service may be
// restarted only if an address before it is removed.
func (t *actor) changeLine() error {
	g := pick(t.random, fixedGroups)
	before := t.observer.Running(g.Service())
	var old []string
	err := t.applyOn(t.target, func(f *draft.File) {
		old = f.ResourcesOf(g)
		f.ToggleResource(g.Spare(), t.random.IntN(len(old)+1))
	})
	if err != nil || len(before) == 0 {
		return err
	}

	added := !slices.Contains(old, g.Spare())
	err = t.await(startTimeout, func() error {
		if present := len(t.observer.Holders(g.Spare())) > 0; present != added {
			return fmt.Errorf("%s has not followed its new line", g.Spare())
		}
		return nil
	})
	if err != nil {
		return err
	}

	mustKeepRunning := added || slices.Index(old, g.Spare()) > slices.Index(old, g.Service())
	if mustKeepRunning && !slices.Equal(before, t.observer.Running(g.Service())) {
		return fmt.Errorf("the service of %s was restarted for %s", g.Name(), g.Spare())
	}
	return nil
}

// rename gives a line its other name.
func (t *actor) rename() error {
	g := t.anyGroup()
	return t.keepingValid(func(before *draft.File) error {
		if name := before.NameOf(g); t.random.IntN(2) == 0 {
			return t.exec("haven configure rename " + name + " " + draft.OtherName(name))
		}
		return t.applyOn(t.target, func(f *draft.File) { f.Rename(g) })
	})
}

// regroup merges the fixed groups, or splits them again. They may run on the same node or not.
func (t *actor) regroup() error {
	first := pick(t.random, fixedGroups)
	second := first.Partner()
	byCommand := t.random.IntN(2) == 0
	return t.keepingValid(func(before *draft.File) error {
		dropsHooks := !before.IsMerged() && t.settings.Options[second].Hooks != "" // a colocation refuses that
		if !byCommand || dropsHooks {
			return t.applyOn(t.target, func(f *draft.File) {
				f.MergeOrSplit(first, pick(t.random, fixedGroups))
				if line := f.LineOf(second); line.Group() == second { // the next reboot may separate the two
					line.Node = pick(t.random, f.EligibleNodes())
				}
			})
		}

		after := before.Clone()
		after.MergeOrSplit(first, first)
		t.observer.AllowOrder(after.Order()...)
		if before.IsMerged() {
			leaving := before.LineOf(first).Group().Partner()
			return t.exec("haven resource group add --yes " + leaving.Name() + " " + strings.Join(before.ResourcesOf(leaving), " "))
		}
		return t.exec("haven constraint colocation add --yes " + before.NameOf(second) + " with " + before.NameOf(first))
	})
}

// reorder lets the unit of a group change places with its service.
func (t *actor) reorder() error {
	g := t.anyGroup()
	return t.keepingValid(func(*draft.File) error {
		return t.applyOn(t.target, func(f *draft.File) { f.Swap(g.Unit(1), g.Service()) })
	})
}

// shorten takes the unit out of a group's line, or puts it back at the end.
func (t *actor) shorten() error {
	g := t.anyGroup()
	return t.keepingValid(func(*draft.File) error {
		return t.applyOn(t.target, func(f *draft.File) { f.ToggleResource(g.Unit(1), len(f.ResourcesOf(g))) })
	})
}

// deleteGroup runs `haven configure delete`. Half of the time it adds the group again at once.
func (t *actor) deleteGroup() error {
	g := slices.Max(t.active.Groups())
	if slices.Contains(fixedGroups, g) {
		return t.apply() // there is none to delete, so this adds one
	}
	err := t.keepingValid(func(*draft.File) error {
		err := t.exec("haven configure delete --yes --timeout 15s " + t.active.NameOf(g))
		t.edits.Record(ledger.Edit{Group: g, Acknowledged: err == nil, HasBase: true})
		return err
	})
	if err != nil || t.random.IntN(2) == 0 {
		return err
	}

	t.logf("%s is added again", g.Name())
	err = t.applyOn(t.target, func(f *draft.File) { f.Add(g, pick(t.random, f.EligibleNodes())) })
	t.edits.Record(ledger.Edit{Group: g, Added: true, Acknowledged: err == nil, HasBase: true})
	return err
}

// keepingValid makes an edit, and checks that the processes which it leaves valid keep running. Like any error of an
// action, a restart counts only if nothing else has happened in the step.
func (t *actor) keepingValid(edit func(before *draft.File) error) error {
	before, _, err := t.show(t.target)
	if err != nil {
		return err
	}
	ran := map[string]observer.Process{}
	for _, p := range t.observer.Running() {
		ran[p.Service] = p
	}
	if err := edit(before); err != nil {
		return err
	}
	after, _, err := t.show(t.target)
	if err != nil {
		return err
	}

	if err := t.await(detectionTimeout, func() error { return t.checkServing(after) }); err != nil {
		return err
	}
	t.pause(time.Second) // a needless restart may follow the probes
	nodeOf := func(resource string) string { return ran[draft.GroupOf(resource).Service()].Node }
	for _, r := range draft.ValidResources(before.Lines, after.Lines, nodeOf) {
		running := t.observer.Running(r)
		if was, ok := ran[r]; ok && !slices.Equal(running, []observer.Process{was}) {
			return fmt.Errorf("the edit leaves %s valid, but it ran as %v and runs as %v", r, was, running)
		}
	}
	t.Stats.Count("audit: an edit keeps the valid processes")
	return nil
}
