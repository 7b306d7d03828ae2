// Package systemd is the agent of systemd's units: an Agent starts, stops and
// watches one unit, over D-Bus or systemd's private socket.
//
// While havend runs there is a drop-in for each unit of its groups below
// /run/systemd/system, and one target for all: they keep systemd from restarting
// the unit by itself, and make a shutdown stop havend before it.
//
// An operation has ended when systemd has no job for the unit any more. One that
// its deadline overtakes is undone and, where the unit lets it, killed; what is
// then still under way makes it unfinished.
package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/process"
)

// Agent runs one unit.
type Agent struct {
	units *Units
	unit  string
	kept  bool // Keep has it: it is no resource
}

var (
	_ agents.Agent    = (*Agent)(nil)
	_ agents.Waiter   = (*Agent)(nil)
	_ agents.Needer   = (*Agent)(nil)
	_ agents.Verifier = (*Agent)(nil)
	_ agents.Preparer = (*Agent)(nil)
)

// Metadata describes the unit as far as that is known without asking for it.
func (a *Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:      a.unit,
		Summary:   "systemd unit " + a.unit,
		Usage:     "systemd:" + a.unit,
		Timing:    agents.ScriptTiming,
		Exclusive: agents.IsStorage(a.unit),
	}
}

// Check refuses what a unit has no way to be told.
func (a *Agent) Check(r config.Resource) error {
	if len(r.Args) > 0 || len(r.Params) > 0 {
		return fmt.Errorf("systemd unit %s takes neither arguments nor params; what it is to know stands in its file, or in the instance of a template", a.unit)
	}
	return nil
}

// askTime is how long systemd may be asked when a configuration is read.
const askTime = 2 * time.Second

// Lacks says that the unit cannot be started here. Where systemd cannot be asked nothing is
// known.
func (a *Agent) Lacks(ctx context.Context, _ *agents.Call) string {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	t := a.units.talk()
	defer t.close()
	s, err := t.look(ctx, a.unit)
	if err != nil {
		return ""
	}
	return a.unusable(s)
}

// Verify says that something else than Haven starts the unit too, and that it may stop too
// slowly.
func (a *Agent) Verify(_ *config.Cluster, g *config.Group, i int) (doubts []string) {
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	t := a.units.talk()
	defer t.close()
	s, err := t.inspect(ctx, a.unit)
	if err != nil || a.unusable(s) != "" {
		return nil
	}
	if s.enabled() {
		doubts = append(doubts, fmt.Sprintf("systemd unit %s is enabled: it is started at boot, whether or not this node is to run it; systemctl disable %[1]s", a.unit))
	}
	for _, trigger := range s.Triggers {
		if other, err := t.look(ctx, trigger); err == nil && other.enabled() {
			doubts = append(doubts, fmt.Sprintf("systemd unit %s is also started by %s, which is enabled; systemctl disable --now %[2]s, or run that one as the resource", a.unit, trigger))
		}
	}
	if limit := cmp.Or(g.Resources[i].StopTimeout, agents.ScriptTiming.Stop); strings.HasSuffix(a.unit, ".service") && !s.Kills && s.StopTimeout > limit {
		doubts = append(doubts, fmt.Sprintf("systemd unit %s must not be killed (SendSIGKILL=no) and may take %s to stop, but its stop timeout here is %s: give it more, or a slow stop counts as failed", a.unit, span(s.StopTimeout), span(limit)))
	}
	return doubts
}

// unusable says why a unit cannot be started; empty: it can.
func (a *Agent) unusable(s state) string {
	switch s.Load {
	case "loaded":
		return ""
	case "not-found":
		return fmt.Sprintf("systemd unit %s is not on this node: install it, and systemctl daemon-reload", a.unit)
	case "masked":
		return fmt.Sprintf("systemd unit %s is masked, so that nobody can start it: systemctl unmask %[1]s", a.unit)
	}
	return fmt.Sprintf("systemd unit %s cannot be used (%s): %s", a.unit, s.Load, s.LoadError)
}

// settle is how long a service must stay alive that systemd cannot know to be
// ready: Type=simple, exec and idle.
const settle = 300 * time.Millisecond

// endTime is how long an operation whose deadline has passed may take to undo
// what it began; it is over before the agent would count as not returning.
const endTime = 4 * time.Second

// Start takes the unit over, starts it and waits for the end of its job. What
// ends well and at once by design, a service of Type=oneshot without
// RemainAfterExit=yes, has nothing to monitor.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.talk()
	defer t.close()
	s, err := t.look(ctx, a.unit)
	if err != nil {
		return agents.Lack("start: %w", err)
	}
	if why := a.unusable(s); why != "" {
		return agents.Lack("%s", why)
	}
	// One that was started too often may not be started again for a while; and
	// systemd holds on to what has failed.
	_ = t.ask(ctx, func(ctx context.Context, b bus) error { return b.Reset(ctx, s.ID) })
	if err := a.adopt(ctx, t, s, c); err != nil {
		return agents.Fail("start %s: %w", a.unit, err)
	}
	began := time.Now()
	s, result, err := a.launch(ctx, t, s.ID)
	switch {
	case err != nil:
		return a.abandon(ctx, t, c, began, fmt.Sprintf("start %s: %v", a.unit, err))
	case s.up():
		return agents.Report{Outcome: agents.Running}
	case s.down() && s.Unmet:
		return agents.Fail("start %s: %s", a.unit, a.notUp(s, result))
	case s.down() && s.Active == "inactive" && result == "done" && s.Type == "oneshot" && !s.Remains && strings.HasSuffix(s.ID, ".service"):
		reason := fmt.Sprintf("%s has done its work and left nothing running (Type=oneshot), so it is not monitored; RemainAfterExit=yes in the unit makes it stay", a.unit)
		return agents.Report{Outcome: agents.Unmonitored, Reason: reason}
	}
	return a.abandon(ctx, t, c, began, fmt.Sprintf("start %s: %s", a.unit, a.notUp(s, result)))
}

// launch starts a unit that may just have failed, and waits until it is known how that
// went: from its state, and from the result of its job. Without an error it may be down.
func (a *Agent) launch(ctx context.Context, t *talk, unit string) (s state, result string, err error) {
	result, err = t.job(ctx, unit, bus.Start)
	if err != nil && !errors.Is(err, errGone) {
		return s, result, err
	}
	if s, err = t.inspect(ctx, unit); err == nil && s.up() && settles(s) {
		s, err = a.settled(ctx, t, s)
	}
	if err == nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return s, result, err
}

// notUp says why a unit does not run after its start.
func (a *Agent) notUp(s state, result string) string {
	switch {
	case s.down() && s.Unmet:
		return "a condition of the unit is not met, so that systemd has not started it: systemctl status " + a.unit
	case result == "":
		return "its job is gone"
	case result == "done":
		return "it is " + s.describe() + " afterwards"
	}
	text := fmt.Sprintf("its job ended with %q", result)
	switch result {
	case "dependency":
		text += ": something it requires could not be started (systemctl list-dependencies " + a.unit + ")"
	case "canceled":
		text += ": somebody has ordered something else"
	}
	return text
}

// adopt writes the ordering and makes systemd read it, and keep it at shutdown.
func (a *Agent) adopt(ctx context.Context, t *talk, s state, c *agents.Call) error {
	if err := a.order(ctx, t, s); err != nil {
		return err
	}
	if err := a.units.reach(ctx, t); err != nil {
		c.Log.Warn("a shutdown of this machine may stop the unit before havend", "unit", a.unit, "error", err)
	}
	return nil
}

// order writes the ordering of a unit, whose state has just been looked at, and
// makes systemd read it.
func (a *Agent) order(ctx context.Context, t *talk, s state) error {
	written, err := a.units.write(s.ID, a.kept)
	if err == nil && written {
		s, err = t.look(ctx, s.ID) // it may have been read with the unit
	}
	if err != nil {
		return err
	}
	if s.Stale || !slices.Contains(s.DropIns, a.units.dropIn(s.ID)) {
		return a.units.reload(ctx, t)
	}
	return nil
}

// Prepare writes the ordering before anything is started: reading all unit files
// anew takes systemd up to a second, on a slow machine several, and no takeover is
// to wait for that.
func (a *Agent) Prepare(ctx context.Context) error {
	t := a.units.talk()
	defer t.close()
	s, err := t.look(ctx, a.unit)
	if err != nil {
		return fmt.Errorf("prepare %s: %w", a.unit, err)
	}
	if a.unusable(s) != "" {
		return nil // a start says so
	}
	if err = a.order(ctx, t, s); err == nil {
		err = a.units.reach(ctx, t)
	}
	if err != nil {
		return fmt.Errorf("prepare %s: %w", a.unit, err)
	}
	return nil
}

// Release takes the ordering of a unit back that does not run. While the machine
// goes down there is nothing to take back: /run goes with it.
func (a *Agent) Release(ctx context.Context) (released bool, err error) {
	t := a.units.talk()
	defer t.close()
	s, err := t.look(ctx, a.unit)
	if err != nil {
		return false, fmt.Errorf("take the order of %s back: %w", a.unit, err)
	}
	if !s.down() {
		return false, nil
	}
	if t.shutdown(ctx) {
		return true, nil
	}
	if err := a.units.remove(s.ID); err != nil {
		return false, err
	}
	// Most units are forgotten while they do not run, and read anew without it.
	if s, err = t.look(ctx, s.ID); err == nil && slices.Contains(s.DropIns, a.units.dropIn(s.ID)) {
		err = a.units.reload(ctx, t)
	}
	if err != nil {
		return false, fmt.Errorf("take the order of %s back (systemctl daemon-reload does the rest): %w", a.unit, err)
	}
	return true, nil
}

// settles reports whether "active" only means that its process was started.
func settles(s state) bool {
	return s.Main != 0 && (s.Type == "simple" || s.Type == "exec" || s.Type == "idle")
}

// settled gives the main process the time to end at once.
func (a *Agent) settled(ctx context.Context, t *talk, s state) (state, error) {
	limited, cancel := context.WithTimeout(ctx, settle)
	defer cancel()
	if p, err := process.Read(s.Main); err == nil && p.Wait(limited) != nil {
		return s, nil // it is still alive
	}
	if ctx.Err() != nil {
		return s, context.Cause(ctx)
	}
	// It has ended, and systemd will know in a moment.
	main := s.Main
	return t.until(ctx, t.inspect, s.ID, func(s state) bool { return s.Main != main || !s.up() })
}

// abandon undoes a start that has failed or was overtaken by its deadline.
func (a *Agent) abandon(ctx context.Context, t *talk, c *agents.Call, began time.Time, reason string) agents.Report {
	gentle := 10 * time.Second
	if ctx.Err() != nil {
		gentle = endTime / 3
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), gentle+endTime/2)
	defer cancel()
	s, err := t.inspect(ctx, a.unit)
	if err == nil {
		reason += a.why(ctx, c.Runner, s, began)
		if !s.down() {
			s, _, _, err = a.halt(ctx, t, s.ID, gentle)
		}
	}
	switch {
	case err != nil:
		return agents.Report{Outcome: agents.Unfinished, Reason: fmt.Sprintf("%s; it could not be stopped: %v", reason, err)}
	case !s.down():
		return agents.Report{Outcome: agents.Unfinished, Reason: reason + "; and it does not stop: it is still " + s.describe()}
	}
	return agents.Report{Outcome: agents.Failed, Reason: reason}
}

// halt stops a unit. What is not down after the gentle time is killed, unless
// that is forbidden, and waited for until the context ends. The state is the
// last one seen.
func (a *Agent) halt(ctx context.Context, t *talk, unit string, gentle time.Duration) (s state, result string, killed bool, err error) {
	limited, cancel := context.WithTimeout(ctx, gentle)
	defer cancel()
	// While the machine goes down, systemd's own order waits for havend.
	stop := bus.Stop
	if order, err := t.look(limited, target); err == nil && order.Job != 0 {
		stop = bus.StopNow
	}
	result, err = t.job(limited, unit, stop)
	if named(err, "NoSuchUnit") {
		err = nil // not even loaded
	}
	if err != nil && !errors.Is(err, errGone) && limited.Err() == nil {
		return s, result, false, err
	}
	over := func(s state) bool { return s.down() || s.up() && s.Job == 0 }
	if err == nil || errors.Is(err, errGone) {
		if s, err = t.until(limited, t.look, unit, over); err == nil {
			if !s.down() {
				s, err = t.inspect(ctx, unit)
			}
			return s, result, false, err
		}
	}
	if s, err = t.inspect(ctx, unit); err != nil || s.down() || !s.Kills || !strings.HasSuffix(unit, ".service") {
		if err == nil {
			s, _ = t.until(ctx, t.inspect, unit, over)
		}
		return s, result, false, err
	}
	// Again and again: what ends may be followed by a command that ends it in order.
	s, err = t.until(ctx, t.inspect, unit, func(s state) bool {
		if over(s) {
			return true
		}
		// It may have ended meanwhile, which is an error.
		_ = t.ask(ctx, func(ctx context.Context, b bus) error { return b.Kill(ctx, unit) })
		return false
	})
	if ctx.Err() != nil {
		err = nil // the state says it
	}
	return s, result, true, err
}

// Stop stops the unit and waits until systemd has nothing left to do for it. A
// service that does not end is killed shortly before the deadline, unless its
// unit says SendSIGKILL=no.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.talk()
	defer t.close()
	s, err := t.look(ctx, a.unit)
	if err != nil {
		return agents.Lack("stop: %w", err)
	}
	unit := s.ID
	if s.down() {
		return a.ended(ctx, t, s, "")
	}
	began := time.Now()
	gentle := agents.ScriptTiming.Stop
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		gentle = left - min(left/4, 5*time.Second)
	}
	s, result, killed, err := a.halt(ctx, t, unit, gentle)
	switch {
	case err != nil:
		return a.stillThere(ctx, c, s, began, fmt.Sprintf("stop %s: %v", a.unit, err))
	case s.down() && killed:
		return a.ended(ctx, t, s, fmt.Sprintf("%s did not stop in %s and was killed (its own TimeoutStopSec is %s)", a.unit, span(gentle), span(s.StopTimeout)))
	case s.down():
		return a.ended(ctx, t, s, "")
	case result != "":
		return a.stillThere(ctx, c, s, began, fmt.Sprintf("stop %s: its job ended with %q, and it is %s", a.unit, result, s.describe()))
	}
	return a.stillThere(ctx, c, s, began, fmt.Sprintf("stop %s: it is still %s after %s (its own TimeoutStopSec is %s)", a.unit, s.describe(), span(time.Since(began)), span(s.StopTimeout)))
}

// ended is the stop of a unit that is down. One that systemd has given up may still run:
// that is waited for.
func (a *Agent) ended(ctx context.Context, t *talk, s state, reason string) agents.Report {
	if s.Active == "failed" {
		if s, err := t.until(ctx, t.inspect, a.unit, func(s state) bool { return !a.units.runsOn(s) }); err != nil {
			return agents.Report{Outcome: agents.Unfinished, Reason: cmp.Or(a.givenUp(s), err.Error())}
		}
	}
	return agents.Report{Outcome: agents.Stopped, Reason: reason}
}

func (a *Agent) givenUp(s state) string {
	if !a.units.runsOn(s) {
		return ""
	}
	return fmt.Sprintf("systemd has given %s up (%s), and must not kill what runs on of it (SendSIGKILL=no): systemctl status %[1]s", a.unit, s.describe())
}

// stillThere is a stop that did not succeed: unfinished while it still may.
func (a *Agent) stillThere(ctx context.Context, c *agents.Call, s state, began time.Time, reason string) agents.Report {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime/2)
	defer cancel()
	reason += a.journal(ctx, c.Runner, began)
	if s.up() && s.Job == 0 {
		return agents.Report{Outcome: agents.Failed, Reason: reason}
	}
	return agents.Report{Outcome: agents.Unfinished, Reason: reason}
}

// Monitor asks for the unit's state. What is on its way up or down is waited
// for until it has arrived.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	t := a.units.talk()
	defer t.close()
	s, err := t.until(ctx, t.look, a.unit, func(s state) bool { return s.up() || s.down() })
	switch {
	case err != nil && s.Active != "":
		return agents.Fail("%s is %s: %w", a.unit, s.describe(), err)
	case err != nil:
		return agents.Lack("%w", err)
	case s.up():
		if !c.Probe && !slices.Contains(s.DropIns, a.units.dropIn(s.ID)) { // it was started by hand, or at boot
			if err := a.adopt(ctx, t, s, c); err != nil {
				c.Log.Warn("a unit that runs could not be ordered before havend", "unit", a.unit, "error", err)
			}
		}
		return agents.Report{Outcome: agents.Running}
	case s.Active == "failed":
		if whole, err := t.inspect(ctx, a.unit); err == nil {
			s = whole
		}
		if why := a.givenUp(s); why != "" {
			return agents.Fail("%s", why)
		}
		return agents.Report{Outcome: agents.Stopped, Reason: a.unit + " has failed" + a.why(ctx, c.Runner, s, time.Time{})}
	}
	if why := a.unusable(s); why != "" {
		return agents.Report{Outcome: agents.Stopped, Reason: why}
	}
	return agents.Report{Outcome: agents.Stopped}
}

// Wait returns when the unit's main process has ended and the unit is not
// active without it. A unit without one is left to its monitor.
func (a *Agent) Wait(ctx context.Context, _ *agents.Call) error {
	for {
		s, err := a.glance(ctx, func(state) bool { return true })
		if err != nil || s.down() {
			return err
		}
		if s.Main == 0 {
			<-ctx.Done()
			return context.Cause(ctx)
		}
		if p, err := process.Read(s.Main); err == nil {
			if err := p.Wait(ctx); err != nil {
				return err
			}
		}
		// systemd hears of it a moment later, and may know another main process.
		main := s.Main
		if s, err = a.glance(ctx, func(s state) bool { return s.Main != main || !s.up() }); err != nil || !s.up() {
			return err
		}
	}
}

// glance looks until the state is as wanted, over a connection that is not kept.
func (a *Agent) glance(ctx context.Context, wanted func(state) bool) (state, error) {
	t := a.units.talk()
	defer t.close()
	return t.until(ctx, t.inspect, a.unit, wanted)
}

// describe is the state in systemctl's words.
func (s state) describe() string {
	text := s.Active
	if s.Sub != "" && s.Sub != s.Active {
		text += " (" + s.Sub + ")"
	}
	if s.Job != 0 {
		text += ", job " + strconv.Itoa(int(s.Job))
	}
	return text
}

// why is how a start came to its end, with what the unit has written since; to
// be added to a reason.
func (a *Agent) why(ctx context.Context, runner process.Runner, s state, since time.Time) string {
	var b strings.Builder
	switch {
	case !s.down():
		fmt.Fprintf(&b, "; it was %s then", s.describe())
		if s.StartTimeout < forever {
			fmt.Fprintf(&b, ", its own TimeoutStartSec is %s", span(s.StartTimeout))
		}
	case s.Result != "" && s.Result != "success":
		fmt.Fprintf(&b, "; Result=%s", s.Result)
		if s.Result == "timeout" && s.StartTimeout < forever {
			fmt.Fprintf(&b, " (its own TimeoutStartSec is %s)", span(s.StartTimeout))
		}
	}
	switch {
	case s.Code != 0:
		b.WriteString(", main process " + ended(s.Code, s.Status))
	case s.Command != "":
		b.WriteString(", " + s.Command)
	}
	return b.String() + a.journal(ctx, runner, since)
}

// journalTime is how long the journal may be asked.
const journalTime = time.Second

// journal is the last that the unit has written, to be added to a reason. With
// the zero time it is what the unit itself has written in the last minute.
func (a *Agent) journal(ctx context.Context, runner process.Runner, since time.Time) string {
	if runner == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, journalTime)
	defer cancel()
	// What it has written itself, or else what systemd has written of it.
	matches := [][]string{{"_SYSTEMD_UNIT=" + a.unit}, {"_PID=1", "UNIT=" + a.unit}}
	if since.IsZero() {
		since, matches = time.Now().Add(-time.Minute), matches[:1]
	}
	for _, match := range matches {
		out, err := runner.Run(ctx, process.Command{
			Path:  "/bin/journalctl",
			Args:  append([]string{"--quiet", "--no-pager", "--output=cat", "--lines=3", "--since=@" + strconv.FormatInt(since.Unix(), 10)}, match...),
			Apart: true,
		})
		if err != nil || out.Exit != 0 {
			return ""
		}
		if text := (process.Output{All: out.Stdout}).Tail(); text != "" {
			return "; journal: " + text
		}
	}
	return ""
}

// span is a time as people write it; Forever is "infinity".
func span(d time.Duration) string {
	if d >= forever {
		return "infinity"
	}
	if d > time.Second {
		d = d.Round(100 * time.Millisecond)
	}
	return d.Round(time.Millisecond).String()
}
