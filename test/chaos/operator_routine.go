package main

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/test/chaos/draft"
)

// This file has the daily work on a healthy cluster.

func (t *actor) moveAddress() error {
	return t.move(func(l draft.Line) bool { return len(l.Processes()) == 0 })
}

func (t *actor) moveService() error {
	return t.move(func(l draft.Line) bool { return len(l.Processes()) > 0 })
}

// move moves a line that is suitable. That counts only if the virtual IP has changed nodes.
func (t *actor) move(isSuitable func(draft.Line) bool) error {
	lines := slices.DeleteFunc(slices.Clone(t.active.Lines), func(l draft.Line) bool { return !isSuitable(l) })
	if len(lines) == 0 {
		return errSkipped
	}
	line := pick(t.random, lines)
	to := pick(t.random, without(t.nodes(), t.ownerOf(line))).Name()
	t.logf("%s moves to %s", line.Name, to)
	if err := t.exec("exec haven resource move " + line.Name + " " + to); err != nil {
		return err
	}
	if holders := t.observer.Holders(line.Resources[0]); !slices.Equal(holders, []string{to}) {
		return fmt.Errorf("the move of %s to %s has succeeded, but the virtual IP is on %v", line.Name, to, holders)
	}
	t.usage.Moves++
	return nil
}

func (t *actor) clear() error {
	return t.exec("exec haven resource clear " + pick(t.random, t.active.Lines).Name)
}

// routineApply counts only if the active configuration has changed.
func (t *actor) routineApply() error {
	const path, codeChanged = "/root/next.toml", 2
	f := t.active.Clone()
	reviseRoutinely(f, t.usage.Applies+1)
	if err := t.target.Put(t.ctx, path, t.prepare(f), 0o600); err != nil {
		return err
	}
	err := t.exec("exec haven configure apply --yes --exit-code " + path)
	if exitCode(err) != codeChanged {
		return errors.Join(errors.New("the command does not report a change"), err)
	}
	t.edits.Supersede(guest, f.Has(guest))
	t.usage.Applies++
	return nil
}

// reviseRoutinely makes one typical change. The guest has a new name each time it comes.
func reviseRoutinely(f *draft.File, revision int) {
	// No file equals a recent one, which the cluster would recognize.
	f.Warntime = time.Second + time.Duration(revision%500)*time.Millisecond
	f.SlowChecks = revision/4%2 == 1
	switch revision % 4 {
	case 1:
		f.Add(guest, f.EligibleNodes()[0])
		f.LineOf(guest).Name = fmt.Sprint(guest.Name(), "-", revision)
	case 2:
		f.ToggleResource(gateway.Spare(), 1)
	case 3:
		f.Remove(guest)
	}
}
