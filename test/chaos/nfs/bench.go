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
	"haven/test/chaos/campaign"
)

const (
	probeInterval = 100 * time.Millisecond
	quietTime     = 3 * time.Second  // before each fault
	defaultLease  = 90 * time.Second // that of the kernel, and of Haven's agent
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

// bench measures the stalls and then the work, each manager in a new lab. A lab that fails does not stop the others.
func bench(ctx context.Context, o options) error {
	if o.write && (o.lease != defaultLease || o.modules != "") {
		return errors.New("test/bench/README.md describes the default lease and the kernel's DRBD: use -write without -lease and -modules")
	}
	o.longRuns = cmp.Or(o.longRuns, o.runs)
	r := newReport()
	err := errors.Join(benchStalls(ctx, o, r), benchWork(ctx, o, r))
	if err == nil && len(r.Stalls)+len(r.Work) == 0 {
		return errors.New("-only matches no manager, and no row such as Haven-watchdog/power-cut/idle, Pacemaker/move/locked-file or Haven/work")
	}
	fmt.Print("\n" + r.stallTable() + "\n" + r.workTable())
	return err
}

func benchStalls(ctx context.Context, o options, r *report) error {
	measured := results{}
	record := func(key string, m measurement) error {
		measured[key] = append(measured[key], m)
		r.Stalls[key] = summarizeStalls(measured[key])
		return r.save(o)
	}
	var first string // the conditions of the first lab
	var failures []error
	for _, m := range managers {
		plan := m.plan(o.Only, o.runs, o.longRuns)
		if len(plan) == 0 {
			continue
		}
		fmt.Printf("%s: %d idle clients, lease time %v\n", m.name, idleClientCount, o.lease)
		b := &benchmark{manager: m, record: record, writes: progress{name: "writes"}, opens: progress{name: "new opens"}}
		err := b.play(ctx, o, plan)
		first = cmp.Or(first, b.conditions)
		if err == nil && b.conditions != first {
			err = fmt.Errorf("the settings differ: update test/chaos/nfs/pacemaker.txt\nHaven:\n%s\n%s:\n%s", first, m.name, b.conditions)
		}
		failures = append(failures, err)
	}
	if len(measured) > 0 {
		measured.print(os.Stdout)
	}
	return errors.Join(failures...)
}

func benchWork(ctx context.Context, o options, r *report) error {
	var failures []error
	for _, n := range loneNodes {
		runs := o.runs
		if n.manager == pacemaker.name {
			runs = o.longRuns
		}
		if o.Only.MatchString(n.manager) || o.Only.MatchString(n.key()) {
			failures = append(failures, n.measure(ctx, o, runs, r))
		}
	}
	return errors.Join(failures...)
}

// play takes the measurements of a plan in a new lab.
func (b *benchmark) play(ctx context.Context, o options, plan []row) error {
	return withSite(ctx, o, b.setUp(o.lease), campaign.NewLog(b.name, o.Verbose), func(ctx context.Context, s *site) error {
		b.site = s
		if err := b.start(ctx); err != nil {
			return err
		}
		return b.measureAll(ctx, plan)
	})
}

// withSite plays a set-up in a new lab, and calls use. Then it saves the logs, and closes the lab.
func withSite(ctx context.Context, o options, setUp string, log *campaign.Log, use func(context.Context, *site) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s, err := openSite(ctx, o, setUp, log, fail)
	if err != nil {
		return err
	}
	err = use(ctx, s)
	err = o.Report(ctx, log, s.Logs, cmp.Or(context.Cause(ctx), err))
	return errors.Join(err, s.lab.Close())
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
	record        func(key string, m measurement) error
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
	go func() { b.fail(probeWrites(ctx, c, &b.writes)) }()
	go func() { b.fail(probe(ctx, &b.opens, c.create)) }()
	return b.awaitProbes(ctx)
}

func probeWrites(ctx context.Context, c *client, writes *progress) error {
	f, err := c.open("written", unix.O_RDWR)
	if err != nil {
		return err
	}
	return probe(ctx, writes, f.write)
}

// create creates a new file. With a delegation the client could reopen an old one without the server.
func (c *client) create(number uint64) error {
	f, err := c.open(fmt.Sprint("new-", number), unix.O_RDWR)
	if err != nil {
		return err
	}
	return f.close()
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
		measure := b.measure
		if r.outcome == mustStay {
			measure = b.measureInPlace
		}
		m, err := measure(ctx, func() error { return r.inject(b, ctx) })
		if err != nil {
			return fmt.Errorf("%s: %w", r, err)
		}
		fmt.Printf("%-34s  write %6.2f s, new open %6.2f s\n", b.key(r), m.write.Seconds(), m.open.Seconds())
		b.log.Printf("%v", m.stages)
		if err := b.record(b.key(r), m); err != nil {
			return err
		}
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
	case r.lockedFile && b.held == nil:
		b.held, err = b.idle[0].openLocked("held")
	case !r.lockedFile && b.held != nil:
		err = b.held.close()
		b.held = nil
	}
	if err != nil {
		return err
	}
	return b.awaitArmed(ctx, b.manager)
}

// awaitArmed waits until the manager could wake the writer up after a failover.
func (s *site) awaitArmed(ctx context.Context, m manager) error {
	if m.armed == "" {
		return nil
	}
	return s.awaitScript(ctx, s.owner, m.armed)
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

// measureInPlace injects a fault after which the owner continues. The whole stall is then the wait for a timer.
func (b *benchmark) measureInPlace(ctx context.Context, inject func() error) (m measurement, err error) {
	if process.Pause(ctx, quietTime+rand.N(time.Second)) != nil {
		return m, context.Cause(ctx)
	}
	begin := time.Now()
	if err := inject(); err != nil {
		return m, err
	}
	if err := b.awaitProbes(ctx); err != nil {
		return m, err
	}
	m.write, _ = b.writes.stall(begin)
	m.open, _ = b.opens.stall(begin)
	m.stages = []stage{{name: detectionStage, took: m.write}}
	return m, nil
}

func (b *benchmark) hangOwnersDisk(context.Context) error { return b.machine(b.owner).HangDisks() }

func (b *benchmark) hangStandbysDisk(context.Context) error { return b.machine(b.standby).HangDisks() }

func (b *benchmark) restoreStandbysDisk(context.Context) error {
	return b.machine(b.standby).RestoreDisks()
}

func (b *benchmark) requestMove(ctx context.Context) error {
	return b.run(ctx, b.standby, fmt.Sprintf(b.move, b.standby))
}

func (b *benchmark) clearMove(ctx context.Context) error { return b.run(ctx, b.standby, b.clear) }

func (b *benchmark) switchOwnerOff(context.Context) error { return b.powerCut(b.owner) }

func (b *benchmark) switchOwnerOn(ctx context.Context) error { return b.hosts[b.owner].PowerOn(ctx) }
