package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/internal/process"
	"haven/test/chaos/campaign"
	"haven/test/chaos/draft"
	"haven/test/chaos/ledger"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
	"haven/test/chaos/usage"
	"haven/test/lab"
)

// cluster is one cluster under test, with its observers.
type cluster struct {
	*campaign.Trial
	ctx      context.Context // canceled as soon as a group has two owners
	mix      mix
	shape    shape
	settings draft.Settings
	deck     campaign.Deck[action]
	length   time.Duration // of a soak

	site     *site.Site
	observer *observer.Observer
	stalls   *lab.Stalls
	orders   ledger.Orders
	edits    ledger.Edits
	usage    *usage.Log // the samples are taken only in a soak

	// These describe the cluster when it has last converged. They do not change while actions run.
	members []*site.Machine
	witness *site.Machine // nil if there is none
	active  *draft.File
	digest  string // of active

	number     int       // of the current step
	lastAction string    // the first one of the previous step
	due        time.Time // of the next step

	firstFiles map[int]int      // the number of open files of each daemon at its first audit, by PID
	logOffsets map[string]int64 // how much of each machine's log the audit has read
	outside    []string         // the services that a drill runs outside Haven
	hangs      []hang           // the stops that were made to hang
	keyMu      sync.RWMutex     // locked to remove a node that is off, read-locked to rotate the key
}

// These are the parts of a step that have a random source of their own. A part that draws more or fewer numbers,
// because the timing differs, then does not affect the others.
const (
	partVersions = iota
	partCluster
	partStep
	partInterruption
	partBoot
	partDrill
	partActors // and up, one for each
)

func newRandom(seed uint64, step, part int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(step*16+part)))
}

func (c *cluster) newRandom(part int) *rand.Rand { return newRandom(c.Seed, c.number, part) }

func pick[T any](random *rand.Rand, from []T) T { return from[random.IntN(len(from))] }

// randomDuration returns a random time below limit.
func randomDuration(random *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(random.Int64N(int64(limit)))
}

func without[T comparable](list []T, unwanted ...T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return slices.Contains(unwanted, x) })
}

// drawCluster returns the cluster that a trial's seed determines. It has no site yet. Consecutive seeds take the mixes
// in turn.
func drawCluster(ctx context.Context, t *campaign.Trial, mixes []mix, o campaign.Options) (_ *cluster, err error) {
	round, turn := t.Seed/uint64(len(mixes)), t.Seed%uint64(len(mixes))
	m := mixes[turn]
	c := &cluster{Trial: t, ctx: ctx, mix: m, length: o.Length, firstFiles: map[int]int{}, logOffsets: map[string]int64{}}
	c.shape = m.shapes[round%uint64(len(m.shapes))]
	c.active = m.configure(c.newRandom(partCluster), c.shape)
	c.settings = c.active.Settings
	if o.Steps > 0 {
		c.length = time.Duration(o.Steps) * max(m.interval, 100*time.Millisecond)
	}
	c.deck, err = m.actions.deck(c.shape, o.Only)
	return c, err
}

func openCluster(ctx context.Context, t *campaign.Trial, mixes []mix, o campaign.Options) (*cluster, error) {
	c, err := drawCluster(ctx, t, mixes, o)
	if err != nil {
		return nil, err
	}
	c.logf("%s", c)
	c.Stats.Count("clusters of " + c.shape.name)
	return c, c.openSite(o.Bin)
}

// openSite builds the machines, and begins to observe them.
func (c *cluster) openSite(bin string) (err error) {
	spec := site.Spec{Machines: c.shape.machines(), Links: c.links(), Bin: bin, Released: c.mix.released, Scripts: map[string]string{}}
	if c.shape.watchdog {
		spec.Watchdog = draft.WatchdogTimeout
	}
	for _, unit := range c.knownResources() {
		if draft.IsUnit(unit) {
			spec.Scripts[observer.UnitDir+unit] = observer.UnitScript
		}
	}
	c.site, err = site.Open(c.ctx, spec, c.Trial)
	if err != nil {
		return err
	}
	c.observer, err = observer.Start(c.site, c.judgeConflict)
	if err != nil {
		c.site.Close()
		return err
	}
	c.observer.SetOrder(c.active.Order()...)
	c.stalls = lab.WatchStalls()
	return nil
}

func (c *cluster) String() string {
	if c.shape.grows {
		return c.shape.name
	}
	text := fmt.Sprintf("%s, %d link(s), %v", c.shape.name, c.links(), c.active.Timing)
	for _, line := range c.active.Lines {
		options := c.settings.Options[line.Group()]
		text += fmt.Sprintf("; %s prefers %s, requires %q, failback %t: %v", line.Name, line.Node, options.Requires, options.Failback, line.Resources)
	}
	return text
}

// Start gives all members their file and key, and starts their daemons. A cluster that grows is built by its first
// steps.
func (c *cluster) Start(ctx context.Context) error {
	if !c.shape.grows {
		if err := c.startMembers(); err != nil {
			return err
		}
	}
	c.due = time.Now()
	c.usage = usage.NewLog(c.length)
	return c.sampleUsage()
}

func (c *cluster) startMembers() error {
	c.members = c.site.Machines
	if c.mix.released != "" {
		c.mixVersions()
	}
	const key = site.SharedDir + "/key"
	if err := c.members[0].Exec(c.ctx, "haven key generate "+key); err != nil {
		return err
	}
	for i, m := range c.members {
		install := "cp -p " + key + " " + site.KeyFile
		if c.active.Nodes[i].Witness {
			c.witness = m
			install += " && haven key witness /root/key && mv /root/key " + site.KeyFile
		}
		if err := errors.Join(m.Put(c.ctx, site.ConfigFile, c.active.Text(), 0o600), m.Exec(c.ctx, install)); err != nil {
			return err
		}
	}
	for _, m := range c.members {
		if err := m.Enable(); err != nil {
			return err
		}
	}
	return errors.Join(c.converge(), c.checkMonitoring())
}

// Finish judges what only the whole run shows.
func (c *cluster) Finish(context.Context) error {
	if err := errors.Join(c.checkMonitoring(), c.auditRecords()); err != nil || !c.mix.isSoak() {
		return err
	}
	return c.usage.Judge()
}

func (c *cluster) sampleUsage() error {
	if !c.mix.isSoak() {
		return nil
	}
	return c.usage.Sample(c.ctx, c.members)
}

func (c *cluster) Close() error {
	c.Abort(nil)
	c.stalls.Stop()
	c.observer.Close()
	c.site.Close()
	return nil
}

func (c *cluster) Logs(ctx context.Context) map[string]string {
	files := map[string]string{"services.txt": c.observer.Log(), "haven.toml": c.active.Text()}
	if c.mix.isSoak() && c.usage != nil {
		files["samples.txt"] = c.usage.String()
	}
	for _, m := range c.site.Machines {
		log, _ := os.ReadFile(m.LogFile())
		lines := without(strings.Split(string(log), "\n"), "") // blockLog adds many empty ones
		files[m.Name()+".log"] = strings.Join(lines, "\n") + "\n"
		files[m.Name()+".status.txt"], _ = m.Output(ctx, "timeout 5 haven status --why")
		files[m.Name()+".history.txt"], _ = m.Output(ctx, "timeout 5 haven history")

		client := m.Dial()
		for _, kind := range []string{"heap", "goroutine"} {
			ctx, cancel := context.WithTimeout(ctx, site.QueryTimeout)
			profile, _ := client.Profile(ctx, kind, time.Second) // empty if the daemon is down
			cancel()
			files[m.Name()+"."+kind+".pprof"] = string(profile)
		}
		client.Close()
	}
	return files
}

func (c *cluster) logf(format string, args ...any) { c.Log.Printf(format, args...) }

// announce logs and counts an event.
func (c *cluster) announce(event string) {
	c.logf("%s", event)
	c.Stats.Count(event)
}

// oneLine returns the text of an error for the log.
func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }

func (c *cluster) pause(d time.Duration) { _ = process.Pause(c.ctx, d) }

// await retries check until it succeeds. It gives up only when an attempt that began after the limit fails.
func (c *cluster) await(limit time.Duration, check func() error) error {
	return c.awaitSince(c.observer.Stopwatch(), limit, check)
}

// awaitSince is await for a time that has already begun.
func (c *cluster) awaitSince(since func() time.Duration, limit time.Duration, check func() error) error {
	const interval = 100 * time.Millisecond
	for {
		late := since() > limit
		err := check()
		if err == nil {
			return nil
		}
		if late || process.Pause(c.ctx, interval) != nil {
			return fmt.Errorf("after %s %w", since().Round(interval), err)
		}
	}
}

// forEach calls f for all items at once, and returns the errors.
func forEach[T any](items []T, f func(T) error) error {
	failures := make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() { failures[i] = f(item) })
	}
	all.Wait()
	return errors.Join(failures...)
}

func (c *cluster) links() int { return len(c.active.Nodes[0].Addresses) }

// nodes returns the members that can run groups, and take requests.
func (c *cluster) nodes() []*site.Machine { return without(c.members, c.witness) }

// commandNode returns m, or a node if m is the witness.
func (c *cluster) commandNode(m *site.Machine) *site.Machine {
	if m == c.witness && len(c.nodes()) > 0 {
		return c.nodes()[0]
	}
	return m
}

// knownResources returns every resource that the cluster may ever have.
func (c *cluster) knownResources() (all []string) {
	for _, g := range draft.Groups {
		all = append(all, c.settings.KnownResources(g)...)
	}
	return all
}

// residentLines returns the lines of the configuration, except that of the guest.
func (c *cluster) residentLines() []draft.Line {
	return slices.DeleteFunc(slices.Clone(c.active.Lines), func(l draft.Line) bool { return l.Group() == guest })
}

// ownerOf returns a machine that has the first resource of a line or, failing that, a later one. It is nil if none has.
func (c *cluster) ownerOf(line draft.Line) *site.Machine {
	for _, r := range line.Resources {
		if holders := c.observer.Holders(r); len(holders) > 0 {
			return c.site.Machine(holders[0])
		}
	}
	return nil
}

// isIdle reports whether a machine owns no line.
func (c *cluster) isIdle(m *site.Machine) bool {
	return !slices.ContainsFunc(c.active.Lines, func(l draft.Line) bool { return c.ownerOf(l) == m })
}

// coordinator returns the member that says that it coordinates, or nil.
func (c *cluster) coordinator() *site.Machine {
	for _, m := range c.members {
		ctx, cancel := context.WithTimeout(c.ctx, 2*time.Second) // it may be paused
		report, err := m.Status(ctx)
		cancel()
		if err == nil && report.Coordinator == m.Name() {
			return m
		}
	}
	return nil
}

// signal sends a signal, such as KILL, to the process of a service. It is an error if the service does not run.
func (c *cluster) signal(service, signal string) error {
	running := c.observer.Running(service)
	if len(running) == 0 {
		return fmt.Errorf("%s does not run", service)
	}
	p := running[0]
	c.logf("%s on %s gets SIG%s", service, p.Node, signal)
	return c.site.Machine(p.Node).Exec(c.ctx, fmt.Sprintf("kill -%s %d", signal, p.PID))
}

// prepare returns the text of a file, and tells the observer that it may come into force.
func (c *cluster) prepare(f *draft.File) string {
	c.observer.AllowOrder(f.Order()...)
	for _, r := range f.Resources() {
		_ = c.observer.Reclaim(r) // if this fails, the audit complains
	}
	return f.Text()
}

// repair ends the damage of all machines.
func (c *cluster) repair() {
	for _, m := range c.site.Machines {
		if ended := m.Repair(c.ctx); len(ended) > 0 {
			c.logf("repaired on %s: %s", m, strings.Join(ended, ", "))
		}
	}
}
