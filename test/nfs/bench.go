package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/process"
	"haven/test/campaign"
)

const (
	probeInterval = 100 * time.Millisecond
	quietTime     = 3 * time.Second // before each fault
)

// printConditions prints the settings on the owner that must be the same for both managers. The kernel does not know
// DRBD's handlers. Run it after a failover: the first server on a volume has a longer grace period.
const printConditions = `grep . /proc/fs/nfsd/nfsv4leasetime /proc/fs/nfsd/nfsv4gracetime
drbdsetup show r0 | sed -E '/address|"\/dev\//d; s/(shared-secret).*/\1/'`

// measurement is one failover, as the client has seen it.
type measurement struct {
	write, open time.Duration // the stalls
	stages      []stage       // they add up to write
}

// results are the measurements by manager.key.
type results map[string][]measurement

// bench measures one manager after the other, each in a new lab.
func bench(ctx context.Context, o options) error {
	fmt.Printf("%d idle clients, lease time %v\n", idleClientCount, o.lease)
	measured := results{}
	var first string // the conditions of the first lab
	for _, m := range managers {
		plan := m.plan(o.Only, o.runs, cmp.Or(o.longRuns, o.runs))
		if len(plan) == 0 {
			continue
		}
		b := &benchmark{manager: m, results: measured, writes: progress{name: "writes"}, opens: progress{name: "new opens"}}
		err := b.play(ctx, o, plan)
		first = cmp.Or(first, b.conditions)
		if err == nil && b.conditions != first {
			err = fmt.Errorf("the settings differ: update test/nfs/pacemaker.txt\nHaven:\n%s\n%s:\n%s", first, m.name, b.conditions)
		}
		if err != nil {
			measured.print(os.Stdout)
			return err
		}
	}
	if len(measured) == 0 {
		return errors.New("-only matches no manager, and no row such as Haven-watchdog/power-cut/idle or Pacemaker/move/open-file")
	}
	measured.print(os.Stdout)
	return nil
}

// play takes the measurements of a plan in a new lab.
func (b *benchmark) play(ctx context.Context, o options, plan []row) (err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	b.site, err = openSite(ctx, o, b.setUp(o.lease), campaign.NewLog(b.name, o.Verbose), fail)
	if err != nil {
		return err
	}
	err = b.start(ctx)
	if err == nil {
		err = b.measureAll(ctx, plan)
	}
	err = o.Report(ctx, b.log, b.Logs, cmp.Or(context.Cause(ctx), err))
	return errors.Join(err, b.lab.Close())
}

// settle waits until a failover is possible, and finds the owner.
func (s *site) settle(ctx context.Context, m manager) error {
	return s.await(ctx, func() error {
		if err := s.findOwner(ctx); err != nil {
			return err
		}
		return onEach(s.Nodes, func(node string) error {
			_, err := s.query(ctx, node, m.ready)
			return err
		})
	})
}

// benchmark is a site with a manager and its clients.
type benchmark struct {
	*site
	manager
	results       results
	conditions    string // the output of printConditions
	writes, opens progress
	idle          []*idleClient
	held          *file // of the first idle client; nil if it has none open
}

// start starts the client's probes.
func (b *benchmark) start(ctx context.Context) error {
	if err := b.settle(ctx, b.manager); err != nil {
		return err
	}
	c, err := b.openClient(ctx, "c1", "defaults")
	if err != nil {
		return err
	}
	b.idle, err = b.openIdleClients(ctx, c)
	if err != nil {
		return err
	}
	go func() { b.fail(b.probeWrites(ctx, c)) }()
	go func() { b.fail(b.probeOpens(ctx, c)) }()
	return b.awaitProbes(ctx)
}

func (b *benchmark) probeWrites(ctx context.Context, c *client) error {
	f, err := c.open("written", unix.O_RDWR)
	if err != nil {
		return err
	}
	return probe(ctx, &b.writes, f.write)
}

// probeOpens creates new files. With a delegation the client could reopen an old one without the server.
func (b *benchmark) probeOpens(ctx context.Context, c *client) error {
	return probe(ctx, &b.opens, func(number uint64) error {
		f, err := c.open(fmt.Sprint("new-", number), unix.O_RDWR)
		if err != nil {
			return err
		}
		return f.close()
	})
}

// probe repeats an operation until it fails, or ctx ends.
func probe(ctx context.Context, p *progress, operation func(number uint64) error) error {
	for number := uint64(1); ; number++ {
		begin := time.Now()
		if err := operation(number); err != nil {
			return err
		}
		p.record(begin)
		if err := process.Pause(ctx, probeInterval); err != nil {
			return err
		}
	}
}

func (b *benchmark) awaitProbes(ctx context.Context) error {
	now := time.Now()
	return b.await(ctx, func() error { return errors.Join(b.writes.checkSince(now), b.opens.checkSince(now)) })
}

func (b *benchmark) measureAll(ctx context.Context, plan []row) error {
	for i, r := range plan {
		b.log.Printf("===== %s from %s", r, b.owner)
		if err := b.prepare(ctx, r); err != nil {
			return fmt.Errorf("before %s: %w", r, err)
		}
		m, err := b.measure(ctx, func() error { return r.inject(b, ctx) })
		if err != nil {
			return fmt.Errorf("%s: %w", r, err)
		}
		fmt.Printf("%-34s  write %6.2f s, new open %6.2f s\n", b.key(r), m.write.Seconds(), m.open.Seconds())
		b.log.Printf("%v", m.stages)
		b.results[b.key(r)] = append(b.results[b.key(r)], m)
		if i == len(plan)-1 {
			b.conditions, err = b.query(ctx, b.standby, printConditions) // it has taken over
			return err
		}

		if err := r.undo(b, ctx); err != nil {
			return err
		}
		if err := b.settle(ctx, b.manager); err != nil {
			return fmt.Errorf("after %s: %w", r, err)
		}
	}
	return nil
}

// prepare makes the idle clients known to the owner: after a failover they may stay away until their next renewal,
// and the next one would be measured without them.
func (b *benchmark) prepare(ctx context.Context, r row) (err error) {
	deadline := time.AfterFunc(waitTimeout, func() { b.fail(errors.New("an idle client gets no answer")) })
	defer deadline.Stop()
	for _, c := range b.idle {
		if err := c.visit(); err != nil {
			return err
		}
	}
	switch {
	case r.openFile && b.held == nil:
		b.held, err = b.idle[0].open("held", unix.O_RDWR)
	case !r.openFile && b.held != nil:
		err = b.held.close()
		b.held = nil
	}
	if err != nil || b.armed == "" {
		return err
	}
	return b.awaitScript(ctx, b.owner, b.armed)
}

// awaitAddress blocks until the node gets the virtual IP. Polling would slow the failover down.
const awaitAddress = `bash -c "grep -qF ' ` + virtualIP + `/' <(ip -o monitor address)"`

// measure injects a fault that moves the server to the standby.
func (b *benchmark) measure(ctx context.Context, inject func() error) (m measurement, err error) {
	if _, err := b.query(ctx, b.owner, copyJournal); err != nil {
		return m, err
	}
	var addressUp time.Time
	moved := make(chan error, 1)
	go func() {
		_, err := b.query(ctx, b.standby, awaitAddress)
		addressUp = time.Now()
		moved <- err
	}()
	// A fault must not always come at the same point of a manager's cycle.
	if process.Pause(ctx, quietTime+rand.N(time.Second)) != nil {
		return m, context.Cause(ctx)
	}

	begin := time.Now()
	if err := inject(); err != nil {
		return m, err
	}
	if err := <-moved; err != nil {
		return m, err
	}
	if err := b.awaitProbes(ctx); err != nil {
		return m, err
	}

	var resumed time.Time
	m.write, resumed = b.writes.stall(begin)
	m.open, _ = b.opens.stall(begin)
	operations, err := b.readOperations(ctx)
	m.stages = breakDown(operations, begin, m.write, resumed.Sub(addressUp))
	return m, err
}

func (b *benchmark) orderMove(ctx context.Context) error {
	return b.run(ctx, b.standby, fmt.Sprintf(b.move, b.standby))
}

func (b *benchmark) clearMove(ctx context.Context) error { return b.run(ctx, b.standby, b.clear) }

func (b *benchmark) switchOwnerOff(context.Context) error { return b.powerCut(b.owner) }

func (b *benchmark) switchOwnerOn(ctx context.Context) error { return b.hosts[b.owner].PowerOn(ctx) }
