package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/control"
	"haven/control/health"
	"haven/test/remedy"
	"haven/test/scenario"
)

// handOverInterval is the number of faults after which the locks change hands. That has to wait for lockd's grace
// period of 90 s. Most faults in between hit the server during it.
const handOverInterval = 7

// operatorDelay is how long Haven gets to solve a problem before its advice is followed.
const operatorDelay = 12 * time.Second

// campaign is the state of a chaos run.
type campaign struct {
	*workload

	// Of the present fault:
	mayBeOff map[string]bool // any other host that goes off is a violation
	operator remedy.Operator
	remedies []string
}

// chaos injects the faults into one cluster, up to the first violation.
func chaos(ctx context.Context, o options) error {
	queue, err := drawFaults(o.seed, o.faults, o.only)
	if err != nil {
		return err
	}
	return withSite(ctx, o, fmt.Sprint("seed-", o.seed), havenWithWatchdog, func(ctx context.Context, s *site) error {
		c, err := startCampaign(ctx, s)
		if err != nil {
			return fmt.Errorf("before the first fault: %w", err)
		}
		defer c.printTotals()
		return c.playAll(ctx, queue)
	})
}

func startCampaign(ctx context.Context, s *site) (*campaign, error) {
	if err := onEach(s.Members(), func(host string) error { return s.run(ctx, host, followJournal) }); err != nil {
		return nil, err
	}
	if err := s.settle(ctx, haven); err != nil {
		return nil, err
	}
	w, err := startWorkload(ctx, s)
	if err != nil {
		return nil, err
	}
	c := &campaign{workload: w}
	return c, c.audit(ctx)
}

func (c *campaign) playAll(ctx context.Context, queue []fault) error {
	for i, f := range queue {
		number := i + 1
		if err := c.play(ctx, number, f); err != nil {
			return fmt.Errorf("fault %d, %s: %w", number, f.name, err)
		}
		if number%handOverInterval != 0 && number < len(queue) {
			continue
		}
		begin := time.Now()
		if err := c.handOver(ctx); err != nil {
			return fmt.Errorf("after fault %d, %s: %w", number, f.name, err)
		}
		fmt.Printf("     the locks have changed hands, after %.0f s\n", time.Since(begin).Seconds())
	}
	return c.finish(ctx)
}

// play injects a fault, repairs the cluster, and audits it.
func (c *campaign) play(ctx context.Context, number int, f fault) error {
	c.mayBeOff = map[string]bool{}
	c.operator = remedy.Operator{Delay: operatorDelay}
	c.remedies = nil
	begin := time.Now()
	before := c.owner
	c.steps.Printf("===== fault %d, %s; the owner is %s", number, f.name, before)

	if err := f.inject(c, ctx); err != nil {
		return err
	}
	if err := c.await(ctx, func() error { return c.repair(ctx) }); err != nil {
		return err
	}
	if err := c.audit(ctx); err != nil {
		return err
	}

	line := fmt.Sprintf("%3d  %-21s %s to %s in %3.0f s", number, f.name, before, c.owner, time.Since(begin).Seconds())
	for _, host := range c.Clients {
		stall, _ := c.writes[host].stall(begin)
		line += fmt.Sprintf(", %s stalled %4.1f s", host, stall.Seconds())
	}
	fmt.Println(strings.Join(append([]string{line}, c.remedies...), "; "))
	return nil
}

// audit waits until both clients have their locks on the owner, and write.
func (c *campaign) audit(ctx context.Context) error {
	if err := c.awaitWrites(ctx); err != nil {
		return err
	}
	return c.awaitReclaim(ctx)
}

// repair does what an operator would: it switches machines on, and follows the status's advice. It fails until all
// members say OK, and DRBD agrees.
func (c *campaign) repair(ctx context.Context) error {
	if err := onEach(c.Members(), func(host string) error { return c.switchOn(ctx, host) }); err != nil {
		return err
	}
	for _, host := range c.Members() {
		verdict, err := c.verdict(ctx, host)
		if err != nil {
			return err
		}
		if verdict.Level != health.OK {
			c.followAdvice(ctx, host, verdict.Problems)
			worst := verdict.Problems[0]
			return fmt.Errorf("%s says %s: %s; fix: %s", host, verdict.Level, worst, worst.Fix)
		}
	}
	if err := c.findOwner(ctx); err != nil {
		return fmt.Errorf("all say OK, but: %w", err)
	}
	return nil
}

func (c *campaign) isOff(ctx context.Context, host string) bool {
	_, err := c.query(ctx, host, "true")
	return errors.Is(err, scenario.ErrOff)
}

// switchOn boots a host if it is off.
func (c *campaign) switchOn(ctx context.Context, host string) error {
	if !c.isOff(ctx, host) {
		return nil
	}
	if !c.mayBeOff[host] {
		err := fmt.Errorf("%s has reset itself, although the fault did not affect it", host)
		c.fail(err)
		return err
	}
	c.steps.Print("switching on ", host)
	if err := c.hosts[host].PowerOn(ctx); err != nil {
		return err
	}
	return c.run(ctx, host, followJournal)
}

func (c *campaign) verdict(ctx context.Context, host string) (health.Verdict, error) {
	out, err := c.query(ctx, host, "haven --json status")
	if err != nil {
		return health.Verdict{}, err
	}
	var report control.Report
	err = json.Unmarshal([]byte(out), &report)
	return report.Health, err
}

func (c *campaign) followAdvice(ctx context.Context, reporter string, problems []health.Problem) {
	for _, command := range c.operator.Due(advice(reporter, problems)) {
		c.remedies = append(c.remedies, command.Line)
		if err := c.run(ctx, command.Node, command.Line); err != nil {
			c.steps.Print(err) // whether it has helped shows in the status
		}
	}
}

// advice returns the commands that the problems name, but none with --force. DRBD's are in the text, not after "fix:".
// The operator confirms a resync: if that overwrites the wrong copy, the audit finds lost writes.
func advice(reporter string, problems []health.Problem) (commands []remedy.Command) {
	for _, p := range problems {
		for _, c := range remedy.Commands(reporter, p.String(), p.String()+"; "+p.Fix) {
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
