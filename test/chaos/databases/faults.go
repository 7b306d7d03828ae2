package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/replication"
	"haven/test/lab/scenario"
)

// effect is what a fault may do to the primary.
type effect int

const (
	none      effect = iota // it stays, and is not restarted
	planned                 // it moves
	unplanned               // it may fail over
)

type fault struct {
	name   string
	effect effect
	inject func(*faultRun)
}

// sustainedDuration is the duration of a fault that must cause no failover. It exceeds the time to detect a hung server.
const sustainedDuration = 10 * time.Second

var faults = []fault{
	{"move", planned, (*faultRun).moveOnce},
	{"move-and-back", planned, (*faultRun).moveAndBack},
	{"kill-primary", unplanned, (*faultRun).killPrimary},
	{"kill-replica", none, func(t *faultRun) {
		t.signal(t.replicas[0], "KILL", t.engine.mainPID)
		t.wait(time.Second)
		t.expectWrites()
	}},
	{"hang-primary", unplanned, func(t *faultRun) {
		t.freeze(t.oldPrimary, t.serverPIDs())
		t.expectFailover()
	}},
	{"hang-main-process", unplanned, func(t *faultRun) {
		t.freeze(t.oldPrimary, t.engine.mainPID)
		t.expectFailover()
	}},
	{"hang-receiver", none, (*faultRun).hangReceiver},
	{"hang-backend", planned, (*faultRun).hangBackend},
	{"power-primary", unplanned, (*faultRun).powerOffPrimary},
	{"power-replica", none, func(t *faultRun) {
		t.powerOffUntilRepair(t.replicas[0])
		t.expectWrites()
		t.waitUpTo(time.Second)
	}},
	{"power-all", unplanned, (*faultRun).powerCycleAll},
	{"power-in-turn", unplanned, (*faultRun).powerOffInTurn},
	{"shutdown", planned, (*faultRun).shutdown},
	{"cable", unplanned, func(t *faultRun) {
		t.unplug(t.oldPrimary)
		t.expectFailover()
		t.waitUpTo(time.Second)
	}},
	{"partition", unplanned, func(t *faultRun) {
		t.partition(t.oldPrimary, without(t.Members(), t.oldPrimary))
		t.expectFailover()
		t.waitUpTo(2 * time.Second)
	}},
	{"partition-replica", none, (*faultRun).partitionReplica},
	{"partition-partial", unplanned, func(t *faultRun) {
		t.partition(t.oldPrimary, t.replicas[:1])
		t.wait(3 * time.Second)
		t.expectWrites()
	}},
	{"one-way", unplanned, (*faultRun).partitionOneWay},
	{"replication-link", none, func(t *faultRun) {
		t.cutReplication(t.oldPrimary, t.replicas)
		t.expectWrites()
		t.waitUpTo(2 * time.Second)
	}},
	{"unapplied", unplanned, (*faultRun).failWithApplyLag},
	{"unreceived", unplanned, func(t *faultRun) { t.failWithReceiveLag(3 * time.Second) }},
	{"commits-wait", unplanned, (*faultRun).killWithPendingCommits},
	{"connections", none, (*faultRun).exhaustConnections},
	{"load", none, (*faultRun).overload},
	{"data-disk", unplanned, func(t *faultRun) {
		t.fillDisk(t.oldPrimary, "echo "+t.engine.dataDisk)
		t.expectFailover()
	}},
	{"log-disk", unplanned, func(t *faultRun) {
		t.fillDisk(t.oldPrimary, t.engine.logDisk)
		t.expectFailover()
	}},
	{"kill-daemon", none, (*faultRun).killDaemon},
	{"upgrade", none, (*faultRun).upgrade},
	{"copy", none, (*faultRun).copyUnderLoad},
	{"broken-copy", none, (*faultRun).interruptCopy},
	{"broken-rewind", unplanned, (*faultRun).interruptRewind},
}

func (t *faultRun) move(from, to string) {
	t.step(func() error { return t.manager.move(t.ctx, from, to) })
}

func (t *faultRun) moveOnce() {
	t.move(t.oldPrimary, t.replicas[0])
	t.expectFailover()
}

func (t *faultRun) moveAndBack() {
	t.moveOnce()
	t.step(func() error {
		err := t.awaitHealthy(t.ctx)
		return err
	})
	t.move(t.replicas[0], t.oldPrimary)
}

// killPrimary accepts a restart on the same node, which may have the highest position.
func (t *faultRun) killPrimary() {
	t.signal(t.oldPrimary, "KILL", t.engine.mainPID)
	killed := time.Now()
	t.expect("a new primary takes writes", func(w write) bool { return w.to != t.oldPrimary || w.opened.After(killed) })
}

func (t *faultRun) hangReceiver() {
	t.freeze(t.replicas[0], t.engine.receiverPID)
	t.expectWrites()
	t.waitUpTo(2 * time.Second)
}

// hangBackend moves the primary while it has a process that does not obey a fast shutdown.
func (t *faultRun) hangBackend() {
	if t.engine.backendPID != "" {
		t.freeze(t.oldPrimary, t.engine.backendPID)
	}
	t.moveOnce()
}

func (t *faultRun) powerOffPrimary() {
	t.powerOffUntilRepair(t.oldPrimary)
	t.expectFailover()
}

// powerCycleAll cuts the power of all nodes, and perhaps of the witness. They return in any order.
func (t *faultRun) powerCycleAll() {
	hosts := slices.Clone(t.Nodes)
	if t.coinFlip() {
		hosts = t.Members()
	}
	for _, i := range t.random.Perm(len(hosts)) {
		t.powerCut(hosts[i])
	}
	for _, i := range t.random.Perm(len(hosts)) {
		t.waitUpTo(2 * time.Second)
		t.powerOn(hosts[i])
	}
}

// powerOffInTurn lets the primary continue without a replica, then cuts its power and boots the stale replica.
func (t *faultRun) powerOffInTurn() {
	t.powerCut(t.replicas[0])
	t.expectWrites()
	t.waitUpTo(time.Second)
	t.powerOffUntilRepair(t.oldPrimary)
	t.powerOn(t.replicas[0])
	t.allowFailover(4 * time.Second)
}

func (t *faultRun) shutdown() {
	t.sh(t.oldPrimary, "systemd-run --on-active=1ms --timer-property=AccuracySec=1ms systemctl start poweroff.target")
	t.expectFailover()
	t.step(func() error {
		return t.await(t.ctx, func() error {
			if _, err := t.Container(t.oldPrimary).Path("/"); !errors.Is(err, scenario.ErrOff) {
				return fmt.Errorf("%s is still on", t.oldPrimary)
			}
			return nil
		})
	})
	t.powerOn(t.oldPrimary)
}

func (t *faultRun) partitionReplica() {
	t.partition(t.replicas[0], without(t.Members(), t.replicas[0]))
	t.wait(3 * time.Second)
	t.expectWrites()
}

// partitionOneWay drops either all outgoing or all incoming cluster traffic of the primary's node.
func (t *faultRun) partitionOneWay() {
	others := without(t.Members(), t.oldPrimary)
	if t.coinFlip() {
		t.drop(t.oldPrimary, others)
	} else {
		for _, other := range others {
			t.drop(other, []string{t.oldPrimary})
		}
	}
	t.wait(3 * time.Second)
	t.expectWrites()
	t.waitUpTo(time.Second)
}

// failWithApplyLag loses the primary while the replicas have applied little of what they have received.
func (t *faultRun) failWithApplyLag() {
	t.loseUnappliedPrimary()
	t.onRepair(func() { t.powerOn(t.oldPrimary) })
	t.allowFailover(3 * time.Second)
	for _, node := range t.replicas {
		t.sh(node, t.engine.resumeApply)
	}
	t.allowFailover(2 * time.Second)
}

// failWithReceiveLag loses the primary some time after its writes have ceased to reach the replicas.
func (t *faultRun) failWithReceiveLag(upTo time.Duration) {
	t.cutReplication(t.oldPrimary, t.replicas)
	t.wait(200 * time.Millisecond)
	t.waitUpTo(upTo)
	t.powerCut(t.oldPrimary)
	t.allowFailover(4 * time.Second)
	t.powerOn(t.oldPrimary)
	t.repair()
}

// killWithPendingCommits kills the primary while its commits wait for replicas that hang, or just after they were released.
func (t *faultRun) killWithPendingCommits() {
	for _, node := range t.replicas {
		t.freeze(node, t.serverPIDs())
	}
	t.waitUpTo(3 * time.Second)
	t.signal(t.oldPrimary, "KILL", t.serverPIDs())
	t.waitUpTo(time.Second)
}

// exhaustConnections takes every connection that the primary gives to the application.
func (t *faultRun) exhaustConnections() {
	refused := false
	t.waitFor(waitTimeout, func() bool {
		for {
			s, err := t.client.connect(t.ctx, t.oldPrimary)
			if err != nil {
				refused = errors.Is(err, errRefused)
				return refused
			}
			t.onRepair(s.close)
		}
	})
	t.log.Printf("%d connections are open", len(t.repairs))
	if !refused {
		t.step(func() error { return errors.New("the server has refused no connection") })
	}
	t.wait(sustainedDuration)
}

// overload keeps the primary busy with expensive queries.
func (t *faultRun) overload() {
	ctx, cancel := context.WithTimeout(t.ctx, sustainedDuration)
	defer cancel()
	var all sync.WaitGroup
	for range 8 {
		t.step(func() error {
			var s session
			err := t.await(t.ctx, func() (err error) {
				s, err = t.client.connect(t.ctx, t.oldPrimary)
				return err
			})
			if err != nil {
				return err
			}
			all.Go(func() {
				defer s.close()
				err := ctx.Err()
				for err == nil {
					_, err = s.query(ctx, t.engine.heavy)
				}
			})
			return nil
		})
	}
	all.Wait()
	if ctx.Err() == nil {
		t.step(func() error { return errors.New("the server has ended all busy sessions") })
	}
}

const killDaemon = "systemctl kill --kill-whom=main --signal=KILL havend"

func (t *faultRun) killDaemon() {
	host := t.oldPrimary
	if t.coinFlip() {
		host = t.Members()[t.random.IntN(len(t.Members()))]
	}
	t.sh(host, killDaemon)
	t.wait(time.Second)
}

// upgrade performs a rolling upgrade, with the same steps as the package.
func (t *faultRun) upgrade() {
	for _, i := range t.random.Perm(len(t.Members())) {
		t.sh(t.Members()[i], "cd /usr/local/sbin && cp havend havend.new && mv havend.new havend && haven node renew")
		t.step(func() error {
			err := t.awaitHealthy(t.ctx)
			return err
		})
	}
}

// waitForRole waits briefly for a node's server to enter a transient role. Missing it is no error.
func (t *faultRun) waitForRole(node string, role replication.Role) {
	t.waitFor(3*time.Second, func() bool {
		return t.serverStatus(node).Role == role
	})
}

// serverStatus returns what a node says about its own server. It is empty if the daemon does not answer.
func (t *faultRun) serverStatus(node string) api.DatabaseServer {
	g, ok := t.groupStatus(node)
	if !ok {
		return api.DatabaseServer{}
	}
	for _, server := range g.Database.Servers {
		if server.Node == node {
			return server
		}
	}
	return api.DatabaseServer{}
}

// copyUnderLoad replaces a replica's data while the primary takes large writes and changes a table's definition.
func (t *faultRun) copyUnderLoad() {
	node := t.replicas[0]
	var copying sync.WaitGroup
	var copyErr error
	copying.Go(func() {
		copyErr = t.run(t.ctx, node, "haven database copy")
		if copyErr == nil && !t.serverStatus(node).InSync {
			copyErr = fmt.Errorf("the copy has returned before the replica on %s is in sync", node)
		}
	})
	t.waitForRole(node, replication.RoleCopying)
	t.waitUpTo(time.Second)
	t.sh(t.oldPrimary, t.engine.bulkWrite)
	copying.Wait()
	t.step(func() error { return copyErr })
}

// interruptCopy interrupts a replica while it copies the database from the primary.
func (t *faultRun) interruptCopy() {
	node := t.replicas[0]
	t.sh(node, "systemd-run --collect haven database copy")
	t.waitForRole(node, replication.RoleCopying)
	t.waitUpTo(300*time.Millisecond + time.Duration(t.size)*5*time.Millisecond)
	switch t.random.IntN(3) {
	case 0:
		t.powerOffUntilRepair(node)
	case 1:
		t.sh(node, killDaemon)
	default:
		t.unplug(node)
		t.wait(3 * time.Second)
	}
	t.expectWrites()
}

// interruptRewind cuts the power of a former primary while it rewinds the writes that were never replicated.
func (t *faultRun) interruptRewind() {
	t.failWithReceiveLag(300 * time.Millisecond)
	t.waitForRole(t.oldPrimary, replication.RoleRewind)
	t.waitUpTo(300 * time.Millisecond)
	t.powerOffUntilRepair(t.oldPrimary)
}
