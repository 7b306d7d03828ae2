package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/chaos/remedy"
)

// failWhileAlone cuts off one replica after the other, and then loses the primary. The replica that comes first in the
// group's line has least, and the one that has most may be banned.
func (t *faultRun) failWhileAlone() {
	replicas := slices.Sorted(slices.Values(t.replicas))
	for _, node := range replicas {
		t.cutReplication(t.oldPrimary, []string{node})
		t.expectWrites()
		t.wait(time.Second)
	}
	if best := replicas[len(replicas)-1]; t.coinFlip() {
		t.sh(best, "haven resource ban db "+best)
	}
	t.powerOffUntilRepair(t.oldPrimary)
	t.followLastResort()
}

// followLastResort runs the last resort of the status, unless a replica takes over without it. The old primary must be
// off or restored. The new one may lack only those acknowledged rows that no replica had.
func (t *faultRun) followLastResort() {
	began := time.Now()
	hasPrimary := func() bool { return t.acceptedWrite(began, func(w write) bool { return w.to != virtualIP }) }
	var commands []remedy.Command
	t.step(func() error {
		return t.await(t.ctx, func() error {
			commands = t.lastResort()
			if len(commands) == 0 && !hasPrimary() {
				return errors.New("there is no primary, and the status names no last resort")
			}
			return nil
		})
	})
	if len(commands) == 0 {
		return
	}

	writes := t.client.ledger.since(time.Time{})
	unavoidable := writes
	for _, node := range t.replicas {
		unavoidable = missingWrites(unavoidable, t.rowsOf(node))
	}
	preparations, force := commands[:len(commands)-1], commands[len(commands)-1]
	for _, c := range preparations {
		t.sh(c.Node, c.Line)
	}
	// A forced move is refused until the old primary's lease has expired.
	t.step(func() error { return t.await(t.ctx, func() error { return t.run(t.ctx, force.Node, force.Line) }) })
	t.expectFailover()
	t.compareLoss(missingWrites(writes, t.rowsOf(virtualIP)), unavoidable)
	t.sh(t.replicas[0], "haven resource clear db")
}

// compareLoss fails if the last resort has lost a row that a replica had. The audit no longer expects the others.
func (t *faultRun) compareLoss(lost, unavoidable []write) {
	t.step(func() error {
		needless := slices.DeleteFunc(slices.Clone(lost), func(w write) bool { return slices.Contains(unavoidable, w) })
		if len(needless) > 0 {
			return campaign.Violation{Err: fmt.Errorf("compared with another replica, the one that the last resort names %s", describeLoss(needless))}
		}
		t.log.Announcef("the last resort has lost %d acknowledged rows, none of which a replica had", len(lost))
		t.client.ledger.forget(lost)
		return nil
	})
}

// lastResort returns the commands of the line in a fix that forces a move, or nil. Like a careful operator, it waits
// while the status says that the position of a server is unknown.
func (t *faultRun) lastResort() []remedy.Command {
	node := t.replicas[0]
	r, _ := t.manager.(*haven).report(t.ctx, node) // a daemon that does not answer names none
	for _, p := range r.Health.Problems {
		if strings.Contains(p.Fix, "is unknown") {
			continue
		}
		for line := range strings.SplitSeq(p.Fix, "\n") {
			commands := remedy.Commands(node, p.OneLine(), line)
			if slices.ContainsFunc(commands, func(c remedy.Command) bool { return c.Kind() == "haven resource move db --force" }) {
				return commands
			}
		}
	}
	return nil
}

func (t *faultRun) rowsOf(host string) (rows map[int64]int) {
	t.step(func() error {
		return t.await(t.ctx, func() (err error) {
			rows, err = t.client.rows(t.ctx, host)
			return err
		})
	})
	return rows
}
