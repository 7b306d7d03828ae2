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
	"haven/test/scenario"
)

// effect is what a fault may do to the primary.
type effect int

const (
	none      effect = iota // it stays, and is not restarted
	planned                 // it moves, and not even Redis loses a write
	unplanned               // it may fail over
)

type fault struct {
	name   string
	effect effect
	inject func(*turn)
}

// endurance is the duration of a fault that must cause no failover. It exceeds the time to detect a hung server.
const endurance = 10 * time.Second

var faults = []fault{
	{"move", planned, (*turn).moveOnce},
	{"move-and-back", planned, (*turn).moveAndBack},
	{"kill-primary", unplanned, (*turn).killPrimary},
	{"kill-replica", none, func(t *turn) {
		t.signal(t.replicas[0], "KILL", t.engine.server)
		t.wait(time.Second)
		t.expectWrites()
	}},
	{"hang-primary", unplanned, func(t *turn) {
		t.freeze(t.old, t.wholeServer())
		t.expectFailover()
	}},
	{"hang-main-process", unplanned, func(t *turn) {
		t.freeze(t.old, t.engine.server)
		t.expectFailover()
	}},
	{"hang-receiver", none, (*turn).hangReceiver},
	{"hang-backend", planned, (*turn).hangBackend},
	{"power-primary", unplanned, (*turn).powerPrimary},
	{"power-replica", none, func(t *turn) {
		t.off(t.replicas[0])
		t.expectWrites()
		t.waitUpTo(time.Second)
	}},
	{"power-all", unplanned, (*turn).powerAll},
	{"power-in-turn", unplanned, (*turn).powerInTurn},
	{"shutdown", planned, (*turn).shutdown},
	{"cable", unplanned, func(t *turn) {
		t.unplug(t.old)
		t.expectFailover()
		t.waitUpTo(time.Second)
	}},
	{"partition", unplanned, func(t *turn) {
		t.separate(t.old, without(t.Members(), t.old))
		t.expectFailover()
		t.waitUpTo(2 * time.Second)
	}},
	{"partition-replica", none, (*turn).partitionReplica},
	{"partition-partial", unplanned, func(t *turn) {
		t.separate(t.old, t.replicas[:1])
		t.wait(3 * time.Second)
		t.expectWrites()
	}},
	{"one-way", unplanned, (*turn).oneWay},
	{"replication-link", none, func(t *turn) {
		t.cutReplication(t.old, t.replicas)
		t.expectWrites()
		t.waitUpTo(2 * time.Second)
	}},
	{"unapplied", unplanned, (*turn).unapplied},
	{"unreceived", unplanned, func(t *turn) { t.unreceived(3 * time.Second) }},
	{"commits-wait", unplanned, (*turn).commitsWait},
	{"connections", none, (*turn).connections},
	{"load", none, (*turn).load},
	{"data-disk", unplanned, func(t *turn) {
		t.fill(t.old, "echo "+t.engine.dataDisk)
		t.expectFailover()
	}},
	{"log-disk", unplanned, func(t *turn) {
		t.fill(t.old, t.engine.logDisk)
		t.expectFailover()
	}},
	{"kill-daemon", none, (*turn).killDaemon},
	{"upgrade", none, (*turn).upgrade},
	{"broken-copy", none, (*turn).brokenCopy},
	{"broken-rewind", unplanned, (*turn).brokenRewind},
}

func (t *turn) move(from, to string) { t.step(func() error { return t.manager.move(t.ctx, from, to) }) }

func (t *turn) moveOnce() {
	t.move(t.old, t.replicas[0])
	t.expectFailover()
}

func (t *turn) moveAndBack() {
	t.moveOnce()
	t.step(func() error {
		_, err := t.settle(t.ctx, false)
		return err
	})
	t.move(t.replicas[0], t.old)
}

// killPrimary accepts a restart on the same node, which may have the highest position.
func (t *turn) killPrimary() {
	t.signal(t.old, "KILL", t.engine.server)
	killed := time.Now()
	t.expect("a new primary takes writes", func(w write) bool { return w.to != t.old || w.opened.After(killed) })
}

func (t *turn) hangReceiver() {
	t.freeze(t.replicas[0], t.engine.receiver)
	t.expectWrites()
	t.waitUpTo(2 * time.Second)
}

// hangBackend moves the primary while it has a process that does not obey a fast shutdown.
func (t *turn) hangBackend() {
	if t.engine.backend != "" {
		t.freeze(t.old, t.engine.backend)
	}
	t.moveOnce()
}

func (t *turn) powerPrimary() {
	t.off(t.old)
	t.expectFailover()
}

// powerAll cuts the power of all nodes, and perhaps of the witness. They return in any order.
func (t *turn) powerAll() {
	hosts := slices.Clone(t.Nodes)
	if t.either() {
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

// powerInTurn lets the primary continue without a replica, then cuts its power and boots the stale replica.
func (t *turn) powerInTurn() {
	t.powerCut(t.replicas[0])
	t.expectWrites()
	t.waitUpTo(time.Second)
	t.off(t.old)
	t.powerOn(t.replicas[0])
	t.allowFailover(4 * time.Second)
}

func (t *turn) shutdown() {
	t.sh(t.old, "systemd-run --on-active=1ms --timer-property=AccuracySec=1ms systemctl poweroff")
	t.expectFailover()
	t.step(func() error {
		return until(t.ctx, func() error {
			if _, err := t.Container(t.old).Path("/"); !errors.Is(err, scenario.ErrOff) {
				return fmt.Errorf("%s is still on", t.old)
			}
			return nil
		})
	})
	t.powerOn(t.old)
}

func (t *turn) partitionReplica() {
	t.separate(t.replicas[0], without(t.Members(), t.replicas[0]))
	t.wait(3 * time.Second)
	t.expectWrites()
}

// oneWay drops either all outgoing or all incoming cluster traffic of the primary's node.
func (t *turn) oneWay() {
	others := without(t.Members(), t.old)
	if t.either() {
		t.drop(t.old, others)
	} else {
		for _, other := range others {
			t.drop(other, []string{t.old})
		}
	}
	t.wait(3 * time.Second)
	t.expectWrites()
	t.waitUpTo(time.Second)
}

// unapplied loses the primary while the replicas have applied little of what they have received.
func (t *turn) unapplied() {
	for _, node := range t.replicas {
		t.sh(node, t.engine.hold)
	}
	t.wait(300 * time.Millisecond)
	t.sh(t.old, t.engine.ballast)
	t.off(t.old)
	t.allowFailover(3 * time.Second)
	for _, node := range t.replicas {
		t.sh(node, t.engine.release)
	}
	t.allowFailover(2 * time.Second)
}

// unreceived loses the primary some time after its writes have ceased to reach the replicas.
func (t *turn) unreceived(upTo time.Duration) {
	t.cutReplication(t.old, t.replicas)
	t.wait(200 * time.Millisecond)
	t.waitUpTo(upTo)
	t.powerCut(t.old)
	t.allowFailover(4 * time.Second)
	t.powerOn(t.old)
	t.repair()
}

// commitsWait kills the primary while its commits wait for replicas that hang, or just after they were released.
func (t *turn) commitsWait() {
	for _, node := range t.replicas {
		t.freeze(node, t.wholeServer())
	}
	t.waitUpTo(3 * time.Second)
	t.signal(t.old, "KILL", t.wholeServer())
	t.waitUpTo(time.Second)
}

// connections takes every connection that the primary gives to the application.
func (t *turn) connections() {
	refused := false
	t.waitFor(limit, func() bool {
		for {
			s, err := t.client.connect(t.ctx, t.old)
			if err != nil {
				refused = errors.Is(err, errRefused)
				return refused
			}
			t.later(s.close)
		}
	})
	t.say("%d connections are open", len(t.repairs))
	if !refused {
		t.step(func() error { return errors.New("the server has refused no connection") })
	}
	t.wait(endurance)
}

// load keeps the primary busy with expensive queries.
func (t *turn) load() {
	ctx, cancel := context.WithTimeout(t.ctx, endurance)
	defer cancel()
	var all sync.WaitGroup
	for range 8 {
		t.step(func() error {
			var s session
			err := until(t.ctx, func() (err error) {
				s, err = t.client.connect(t.ctx, t.old)
				return err
			})
			if err != nil {
				return err
			}
			all.Go(func() {
				defer s.close()
				err := ctx.Err()
				for err == nil {
					_, err = s.ask(ctx, t.engine.heavy)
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

func (t *turn) killDaemon() {
	host := t.old
	if t.either() {
		host = t.Members()[t.random.IntN(len(t.Members()))]
	}
	t.sh(host, killDaemon)
	t.wait(time.Second)
}

// upgrade performs a rolling upgrade, with the same steps as the package.
func (t *turn) upgrade() {
	for _, i := range t.random.Perm(len(t.Members())) {
		t.sh(t.Members()[i], "cd /usr/local/sbin && cp havend havend.new && mv havend.new havend && haven node renew")
		t.step(func() error {
			_, err := t.settle(t.ctx, false)
			return err
		})
	}
}

// waitForRole waits briefly for a node's server to enter a transient role. Missing it is no error.
func (t *turn) waitForRole(node string, role replication.Role) {
	t.waitFor(3*time.Second, func() bool {
		r, err := t.manager.(*haven).report(t.ctx, node)
		if err != nil || r.Groups[0].Database == nil {
			return false
		}
		return slices.ContainsFunc(r.Groups[0].Database.Servers, func(s api.DatabaseServer) bool {
			return s.Node == node && s.Role == role
		})
	})
}

// brokenCopy interrupts a replica while it copies the database from the primary.
func (t *turn) brokenCopy() {
	node := t.replicas[0]
	t.sh(node, "systemd-run --collect haven database copy")
	t.waitForRole(node, replication.RoleCopying)
	t.waitUpTo(300 * time.Millisecond)
	switch t.random.IntN(3) {
	case 0:
		t.off(node)
	case 1:
		t.sh(node, killDaemon)
	default:
		t.unplug(node)
		t.wait(3 * time.Second)
	}
	t.expectWrites()
}

// brokenRewind cuts the power of a former primary while it rewinds the writes that were never replicated.
func (t *turn) brokenRewind() {
	t.unreceived(300 * time.Millisecond)
	t.waitForRole(t.old, replication.RoleRewind)
	t.waitUpTo(300 * time.Millisecond)
	t.off(t.old)
}
