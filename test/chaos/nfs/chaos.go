package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/control"
	"haven/problem"
	"haven/test/chaos/campaign"
	"haven/test/chaos/remedy"
)

// handOverInterval is the number of faults after which the locks change hands. That has to wait for lockd's grace
// period, and for a pass of fio.
const handOverInterval = 10

// operatorDelay is how long Haven gets to solve a problem before its advice is followed.
const operatorDelay = 12 * time.Second

// cluster is a site under Haven with its clients.
type cluster struct {
	*site
	trial      *campaign.Trial
	deck       campaign.Deck[fault]
	workload   *workload // nil before Start
	handedOver bool      // the locks have changed hands since the last fault
	stalls     stalls
	misses     []error // see failAtEnd
	snapshots  campaign.Snapshots

	// Of the present fault:
	faultName string
	random    *rand.Rand
	mayBeOff  map[string]bool // any other host that goes off is a violation
	operator  remedy.Operator
	notes     []string // for its line of the output
}

// newDeck returns the faults of a storage whose names match.
func newDeck(s storage, only *regexp.Regexp) (campaign.Deck[fault], error) {
	return campaign.NewDeck(slices.Concat(commonFaults, s.faults), func(f fault) string { return f.name }, only)
}

// chaos injects the faults into one cluster, up to the first violation. It adds the clients' stalls to seen.
func chaos(ctx context.Context, o options, seen stalls) error {
	deck, err := newDeck(o.storage, o.Only)
	if err != nil {
		return err
	}
	open := func(ctx context.Context, t *campaign.Trial) (campaign.Cluster, error) {
		s, err := openSite(ctx, o, chaosSetUp(o.storage, o.lease), t.Log, t.Abort)
		return &cluster{site: s, trial: t, deck: deck, stalls: seen}, err
	}
	return campaign.Run(ctx, o.Options, campaign.Program{Name: "nfs", Open: open})
}

func (c *cluster) Start(ctx context.Context) error {
	if err := onEach(c.Members(), func(host string) error { return c.run(ctx, host, followJournal) }); err != nil {
		return err
	}
	if err := c.settle(ctx, haven); err != nil {
		return err
	}
	w, err := startWorkload(ctx, c.site)
	if err != nil {
		return err
	}
	c.workload = w
	return c.audit(ctx)
}

func (c *cluster) Next(step int) campaign.Fault {
	c.mayBeOff = map[string]bool{}
	c.operator = remedy.Operator{Delay: operatorDelay}
	c.notes = nil
	c.random = rand.New(rand.NewPCG(c.trial.Seed, uint64(step)))
	c.handedOver = false
	next := c.deck.At(c.trial.Seed, step)
	c.faultName = next.name
	return &faultRun{fault: next, cluster: c, step: step, begin: time.Now(), oldOwner: c.owner}
}

func (c *cluster) Finish(ctx context.Context) error {
	if !c.handedOver {
		if err := c.handOver(ctx); err != nil {
			return err
		}
	}
	if err := c.workload.finish(ctx); err != nil {
		return err
	}
	return errors.Join(c.checkFilesystem(ctx), errors.Join(c.misses...))
}

// failAtEnd reports a missed time limit or a wrong status, unless err is nil. The run will fail, but it plays the
// remaining faults first, since the cluster and its data are intact.
func (c *cluster) failAtEnd(err error) {
	if err == nil {
		return
	}
	err = fmt.Errorf("%s: %w", c.faultName, err)
	c.log.Announcef("FAILED: %v", err)
	c.misses = append(c.misses, err)
}

// checkFilesystem stops the group, and checks what it has left on the disks.
func (c *cluster) checkFilesystem(ctx context.Context) error {
	if err := c.run(ctx, c.owner, "haven resource stop nfs"); err != nil {
		return err
	}
	if err := onEach(c.Nodes, func(node string) error { return c.run(ctx, node, c.storage.check) }); err != nil {
		return fmt.Errorf("the file system is not clean: %w", err)
	}
	c.log.Announcef("the file system is clean")
	return nil
}

func (c *cluster) Close() error {
	if c.workload != nil {
		c.workload.addTotals(c.trial.Stats)
	}
	return c.lab.Close()
}

func (c *cluster) handOver(ctx context.Context) error {
	begin := time.Now()
	if err := c.workload.handOver(ctx); err != nil {
		return err
	}
	c.handedOver = true
	c.log.Announcef("the locks have changed hands, after %.0f s", time.Since(begin).Seconds())
	return nil
}

// faultRun is one run of a fault.
type faultRun struct {
	fault
	cluster  *cluster
	step     int
	begin    time.Time
	end      time.Time // of Inject
	oldOwner string
	oldGrant uint64 // only if the group must stay
}

func (r *faultRun) Name() string { return r.name }

func (r *faultRun) Inject(ctx context.Context) error {
	r.cluster.log.Printf("===== %s; the owner is %s", r.name, r.oldOwner)
	if r.outcome == mustStay {
		grant, err := r.cluster.grant(ctx)
		if err != nil {
			return err
		}
		r.oldGrant = grant
	}
	err := r.inject(r.cluster, ctx)
	r.end = time.Now()
	return err
}

func (r *faultRun) Converge(ctx context.Context) error {
	return r.cluster.await(ctx, func() error { return r.cluster.repair(ctx) })
}

func (r *faultRun) Audit(ctx context.Context) error {
	c := r.cluster
	if err := c.audit(ctx); err != nil {
		return err
	}
	if r.outcome == mustStay {
		if err := r.auditStay(ctx); err != nil {
			return err
		}
	}

	line := fmt.Sprintf("%-22s %s to %s in %3.0f s", r.name, r.oldOwner, c.owner, time.Since(r.begin).Seconds())
	for _, host := range writers {
		stall, _ := c.workload.writes[host].stall(r.begin)
		c.trial.Stats.Time(fmt.Sprintf("stall of %s: %s", host, r.name), stall)
		c.stalls[r.name] = append(c.stalls[r.name], stall)
		line += fmt.Sprintf(", %s stalled %4.1f s", host, stall.Seconds())
	}
	c.log.Announcef("%s", strings.Join(append([]string{line}, c.notes...), "; "))

	if r.step%handOverInterval == 0 {
		return c.handOver(ctx)
	}
	return nil
}

// auditStay fails if a member was reset, or if the group has left its owner, even if it has returned since.
func (r *faultRun) auditStay(ctx context.Context) error {
	c := r.cluster
	if err := c.watchForResets(ctx, aftermathTime-time.Since(r.end)); err != nil {
		return err
	}
	grant, err := c.grant(ctx)
	if err != nil {
		return err
	}
	if c.owner != r.oldOwner || grant != r.oldGrant {
		return fmt.Errorf("the group had to stay on %s with grant %d, but is on %s with grant %d", r.oldOwner, r.oldGrant, c.owner, grant)
	}
	return nil
}

// grant returns the index of the newest log entry about the ownership of the group.
func (c *cluster) grant(ctx context.Context) (uint64, error) {
	report, err := c.status(ctx, c.standby)
	if err != nil {
		return 0, err
	}
	if len(report.Groups) != 1 {
		return 0, fmt.Errorf("the status on %s has %d groups instead of one", c.standby, len(report.Groups))
	}
	return report.Groups[0].Grant, nil
}

// audit waits until both clients have their locks on the owner, and write.
func (c *cluster) audit(ctx context.Context) error {
	if err := c.workload.awaitWrites(ctx); err != nil {
		return err
	}
	return c.workload.awaitReclaim(ctx)
}

// repair does what an operator would: it switches machines on, and follows the status's advice. It fails until all
// members say OK, and the storage agrees.
func (c *cluster) repair(ctx context.Context) error {
	if err := onEach(c.Members(), func(host string) error { return c.switchOn(ctx, host) }); err != nil {
		return err
	}
	for _, host := range c.Members() {
		report, err := c.status(ctx, host)
		if err != nil {
			return err
		}
		if problems := slices.DeleteFunc(report.Health.Problems, isHarmless); len(problems) > 0 {
			c.followAdvice(ctx, host, problems)
			worst := problems[0]
			return fmt.Errorf("%s says %s: %s; fix: %s", host, worst.Level, worst, worst.Fix)
		}
	}
	if err := c.findOwner(ctx); err != nil {
		return fmt.Errorf("all say OK, but: %w", err)
	}
	return nil
}

// isHarmless lets the next fault hit the server during its grace period.
func isHarmless(p problem.Problem) bool {
	return p.Level == problem.OK || p.Code == "resource-recovering"
}

func (c *cluster) isOff(host string) bool { return c.machine(host).IsOff() }

// switchOn boots a host if it is off.
func (c *cluster) switchOn(ctx context.Context, host string) error {
	if !c.isOff(host) {
		return nil
	}
	if !c.mayBeOff[host] {
		err := fmt.Errorf("%s has reset itself, although the fault did not affect it", host)
		c.fail(err)
		return err
	}
	c.log.Printf("switching on %v", host)
	if err := c.hosts[host].PowerOn(ctx); err != nil {
		return err
	}
	return c.run(ctx, host, followJournal)
}

func (c *cluster) status(ctx context.Context, host string) (control.Report, error) {
	out, err := c.query(ctx, host, "haven --json status")
	if err != nil {
		return control.Report{}, err
	}
	var report control.Report
	err = json.Unmarshal([]byte(out), &report)
	return report, err
}

func (c *cluster) followAdvice(ctx context.Context, reporter string, problems []problem.Problem) {
	for _, command := range c.operator.Due(advice(reporter, problems)) {
		c.notes = append(c.notes, command.Line)
		if err := c.run(ctx, command.Node, command.Line); err != nil {
			c.log.Printf("%v", err) // whether it has helped shows in the status
		}
	}
}

// advice returns the commands that the problems name, but none with --force. DRBD's are in the text, not after "fix:".
// The operator confirms a resync: if that overwrites the wrong copy, the audit finds lost writes.
func advice(reporter string, problems []problem.Problem) (commands []remedy.Command) {
	for _, p := range problems {
		inText := remedy.Commands(reporter, p.OneLine(), p.OneLine())
		inText = slices.DeleteFunc(inText, func(c remedy.Command) bool { return !strings.Contains(c.Line, "drbd") })
		for _, c := range append(inText, remedy.Commands(reporter, p.OneLine(), p.Fix)...) {
			if node, isResync := strings.CutPrefix(c.Line, "haven drbd resync r0 "); isResync {
				c.Line += " --overwrite " + node + ":" + backingDisk
			}
			if !strings.Contains(c.Line, "--force") && !slices.Contains(commands, c) {
				commands = append(commands, c)
			}
		}
	}
	return commands
}
