package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"haven/internal/process"
	"haven/test/campaign"
)

// manager is Haven or Pacemaker. ready, move and clear are scripts for a node.
type manager struct {
	name  string
	setUp string // a scenario
	ready string // succeeds when all three members are online, and nothing is pending
	move  string // to the node %s; it does not wait
	clear string // removes the constraint that move has created
}

var haven = manager{
	name:  "Haven",
	setUp: fenceDeviceSetUp(),
	ready: "haven status -s",
	move:  "haven resource move nfs %s --no-wait",
	clear: "haven resource clear nfs --no-wait",
}

// pacemaker is ready when DRBD's handler has removed its constraint, and the agent gives both copies the full score.
var pacemaker = manager{
	name:  "Pacemaker",
	setUp: pacemakerSetUp,
	ready: `cibadmin --query | awk '/ join="member"/ { members++ } /name="master-r0" value="10000"/ { copies++ }
		/drbd-fence-by-handler/ { fenced++ } END { exit !(members == 3 && copies == 2 && !fenced) }' && crm_resource --wait`,
	move:  "crm_resource --resource nfs --move --node %s",
	clear: "crm_resource --resource nfs --clear",
}

// failovers are the faults of the benchmark.
var failovers = []struct {
	name         string
	inject, undo func(*benchmark, context.Context) error
}{
	{"planned move", (*benchmark).orderMove, (*benchmark).clearMove},
	{"power cut", (*benchmark).switchOwnerOff, (*benchmark).switchOwnerOn},
}

const (
	probeInterval = 100 * time.Millisecond
	quietTime     = 3 * time.Second // before each fault
)

// printConditions prints the settings on the owner that must be the same for both managers. The kernel does not know
// DRBD's handlers.
const printConditions = `grep . /proc/fs/nfsd/nfsv4leasetime /proc/fs/nfsd/nfsv4gracetime
drbdsetup show r0 | sed -E '/address|"\/dev\//d; s/(shared-secret).*/\1/'`

// measurement is one failover, as the client has seen it.
type measurement struct {
	write, open time.Duration // the stalls
	stages      []stage       // they add up to write
}

// results are the measurements of one manager.
type results struct {
	conditions string
	byFailover map[string][]measurement
}

// bench measures one manager after the other, each in a new lab.
func bench(ctx context.Context, o options) error {
	if !o.Only.MatchString(haven.name) && !o.Only.MatchString(pacemaker.name) {
		return errors.New("-only matches neither Haven nor Pacemaker")
	}
	ours, err := measureManager(ctx, o, haven)
	if err != nil {
		return err
	}
	theirs, err := measureManager(ctx, o, pacemaker)
	printResults(os.Stdout, ours, theirs)
	if err != nil {
		return err
	}
	compared := ours.conditions != "" && theirs.conditions != ""
	if compared && ours.conditions != theirs.conditions {
		return fmt.Errorf("the settings differ: update test/nfs/pacemaker.txt\nHaven:\n%s\nPacemaker:\n%s",
			ours.conditions, theirs.conditions)
	}
	return nil
}

func measureManager(ctx context.Context, o options, m manager) (results, error) {
	if !o.Only.MatchString(m.name) {
		return results{}, nil
	}
	b := &benchmark{
		manager: m,
		results: results{byFailover: map[string][]measurement{}},
		writes:  progress{name: "writes"},
		opens:   progress{name: "new opens"},
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	s, err := openSite(ctx, o, m.setUp, campaign.NewLog(m.name, o.Verbose), fail)
	if err != nil {
		return b.results, err
	}
	b.site = s
	err = b.start(ctx)
	if err == nil {
		err = b.measureAll(ctx, o.runs)
	}
	err = o.Report(ctx, s.log, s.Logs, cmp.Or(context.Cause(ctx), err))
	return b.results, errors.Join(err, s.lab.Close())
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

// benchmark is a site with a manager and a client.
type benchmark struct {
	*site
	manager
	results
	writes, opens progress
}

// start records the conditions, and starts the client's probes.
func (b *benchmark) start(ctx context.Context) (err error) {
	if err := b.settle(ctx, b.manager); err != nil {
		return err
	}
	b.conditions, err = b.query(ctx, b.owner, printConditions)
	if err != nil {
		return err
	}
	b.log.Printf("%v", b.conditions)

	c, err := b.openClient(ctx, "c1", "defaults")
	if err != nil {
		return err
	}
	go func() { b.fail(b.probeWrites(ctx, c)) }()
	go func() { b.fail(b.probeOpens(ctx, c)) }()
	return b.awaitProbes(ctx)
}

func (b *benchmark) probeWrites(ctx context.Context, c *client) error {
	f, err := c.open("written", 0)
	if err != nil {
		return err
	}
	return probe(ctx, &b.writes, f.write)
}

// probeOpens creates new files. With a delegation the client could reopen an old one without the server.
func (b *benchmark) probeOpens(ctx context.Context, c *client) error {
	return probe(ctx, &b.opens, func(number uint64) error {
		f, err := c.open(fmt.Sprint("new-", number), 0)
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

func (b *benchmark) measureAll(ctx context.Context, runs int) error {
	total := runs * len(failovers)
	for i := range total {
		f := failovers[i/runs]
		b.log.Printf("===== %s from %s", f.name, b.owner)
		m, err := b.measure(ctx, func() error { return f.inject(b, ctx) })
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		fmt.Printf("%-9s  %-12s  write %5.2f s, new open %5.2f s\n", b.name, f.name, m.write.Seconds(), m.open.Seconds())
		b.log.Printf("%v", m.stages)
		b.byFailover[f.name] = append(b.byFailover[f.name], m)
		if i == total-1 {
			break
		}

		if err := f.undo(b, ctx); err != nil {
			return err
		}
		if err := b.settle(ctx, b.manager); err != nil {
			return fmt.Errorf("after a %s: %w", f.name, err)
		}
	}
	return nil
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
