// Package scheduler decides when to rehearse a group on this node, and what a failure in the sandbox means. It keeps
// the evidence that the group can start here: its last real run and its last rehearsal.
//
// The evidence only informs the status. It never stops, moves or excludes anything.
package scheduler

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
	"haven/internal/packagelock"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
	"haven/readiness/rehearsal"
	"haven/resources/censor"
	"haven/resources/rehearsalgate"
)

const (
	// inspectInterval is the time between two inspections of the files. The time grows by another inspectInterval for
	// every groupsPerInterval groups with services.
	inspectInterval   = 10 * time.Second
	groupsPerInterval = 100
	// settleTime is how long a change of the files, or an obstacle, must last before it counts.
	settleTime = 2 * time.Second
	// maxUnsettled is the number of inspections after which files that keep changing are rehearsed as they are.
	maxUnsettled = 30

	// A group has a reserve of burst automatic rehearsals, and regains one each refillTime.
	burst      = 30
	refillTime = 10 * time.Minute
	// postponeTime is the pause after a postponed rehearsal.
	postponeTime = 5 * time.Second
)

// Options configures a Scheduler. All fields are required.
type Options struct {
	Node, Boot   string
	Dir          string // keeps the evidence across restarts
	HeartbeatDir string // may be empty
	Registry     *agents.Registry
	Log          *slog.Logger
	Censor       *censor.Censor
	Published    *published.State
	Gate         *rehearsalgate.Gate

	Sandbox func(context.Context, rehearsal.Plan, func()) (rehearsal.Result, error) // rehearsal.Run
	Call    peers.Transport
	Deliver func(protocol.Event)     // must not block
	Report  func(...problem.Problem) // must not block
}

// Scheduler runs a node's rehearsals, and keeps its evidence. It is safe for concurrent use.
type Scheduler struct {
	options Options
	ctx     context.Context // of all rehearsals
	stop    context.CancelFunc
	slots   chan struct{} // has an element for each sandbox
	turns   chan struct{} // has an element for each sandbox that is not yet idle
	wake    chan struct{}

	// Tests replace these.
	systemStamp  func() systemState
	isInstalling func() bool

	mu       sync.Mutex // never held during I/O
	groups   map[string]*entry
	starting int // the number of jobs that have a turn, or wait for one
}

// definition is what follows from the configuration for one group. It is never modified.
type definition struct {
	cluster *config.Cluster
	group   *config.Group
	line    string // the digest of what a start depends on
	files   servicefiles.Set

	canRehearse bool
	omitted     []api.Omission
}

// stamp returns a value that changes with anything on this node that the group is known to depend on.
func (d *definition) stamp(system func() systemState, footprint rehearsal.Footprint) string {
	if d.group.AddressesOnly() {
		return d.line
	}
	used := footprint.Stamp()
	if len(footprint.Read) == 0 {
		used += system().common
	}
	return digest(d.files.Stamp(), used) + " " + system().platform
}

// ownPartOf returns the part of a stamp that is about the group's own files.
func ownPartOf(stamp string) string {
	own, _, _ := strings.Cut(stamp, " ")
	return own
}

// entry is the state of a group that may run on this node. A group gets a new entry when its resources change.
// Scheduler.mu guards the fields.
type entry struct {
	*definition
	record
	unsaved bool

	current   string // the stamp at the last inspection
	unsettled int    // how many inspections in a row have found the stamp changed
	runsHere  bool

	suspected []problem.Problem // the obstacles at the last inspection
	obstacles []problem.Problem // the suspected obstacles that the previous inspection has found too

	job       *job      // the newest job; may be nil
	postponed string    // why the rehearsals since Trial have had no verdict; may be empty
	notBefore time.Time // the earliest time of the next automatic rehearsal
	spent     time.Time // when the reserve of automatic rehearsals will be full again
	published api.Evidence
}

// New returns a Scheduler, which knows no group until Run is called.
func New(o Options) *Scheduler {
	s := &Scheduler{
		options: o, slots: make(chan struct{}, maxSandboxes), turns: make(chan struct{}, maxTurns), wake: make(chan struct{}, 1),
		systemStamp: systemStamp, isInstalling: packagelock.IsInstalling,
	}
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Run keeps the evidence current until ctx ends, which cancels all rehearsals. It may hang on a file system.
func (s *Scheduler) Run(ctx context.Context) {
	context.AfterFunc(ctx, s.stop)
	var configured *config.Cluster
	var inspection time.Time
	for ctx.Err() == nil {
		changed := s.options.Published.Changed()
		if c, _ := s.options.Published.Config(); c != configured {
			s.configure(c)
			configured = c
			inspection = time.Time{}
		}
		s.noteRuns()
		if time.Until(inspection) <= 0 {
			inspection = time.Now().Add(s.inspect())
			s.save() // not at each change: during a failover, the cluster's log needs the disk
		}
		s.schedule()
		s.publish()

		select {
		case <-changed:
			_ = process.Pause(ctx, 50*time.Millisecond) // a failover changes the status many times
		case <-s.wake:
		case <-time.After(time.Until(inspection)):
		case <-ctx.Done():
		}
	}
	s.noteRuns()
	s.save()
	for range maxSandboxes { // wait until the sandboxes are gone
		s.slots <- struct{}{}
	}
}

// snapshot returns a copy of a group's entry, for work outside the lock, and the entry itself, which may be nil.
func (s *Scheduler) snapshot(group string) (entry, *entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.groups[group]
	if e == nil {
		return entry{}, nil
	}
	return *e, e
}

func (s *Scheduler) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// configure follows a new configuration, and forgets the definitions that are no longer configured.
func (s *Scheduler) configure(c *config.Cluster) {
	o := &s.options
	machine := machineID(o.Node)
	sets := servicefiles.Of(c)
	groups := map[string]*entry{}
	lines := map[string]bool{}
	for i := range c.Groups {
		g := &c.Groups[i]
		if !slices.Contains(g.Nodes, o.Node) {
			continue
		}
		d := &definition{cluster: c, group: g, line: digest(g.Name, g.Resources), files: sets[g.Name]}
		if !g.AddressesOnly() {
			d.omitted, d.canRehearse = rehearsal.Coverage(g, o.Registry)
		}
		old, e := s.snapshot(g.Name)
		if e == nil || old.line != d.line {
			e = &entry{record: store(o.Dir).load(machine, d.line), published: old.published}
		}
		s.locked(func() { e.definition = d })
		groups[g.Name] = e
		lines[d.line] = true
	}

	s.locked(func() {
		for name, e := range s.groups {
			if groups[name] == nil && e.published != (api.Evidence{}) {
				o.Deliver(protocol.Attested{Group: name})
			}
		}
		s.groups = groups
	})
	store(o.Dir).keepOnly(lines)
}

// noteRuns records which groups run on this node. Only a start by this daemon counts: a service that was found running
// may have been started with other files.
func (s *Scheduler) noteRuns() {
	system := sync.OnceValue(s.systemStamp)
	now := time.Now()
	for _, g := range s.options.Published.Status().Groups {
		was, e := s.snapshot(g.Name)
		runsHere := g.Owner == s.options.Node && runsCompletely(g)
		if e == nil || !runsHere && !was.runsHere {
			continue
		}
		stamp := ""
		if runsHere && s.options.Gate.TakeStart(g.Name) {
			stamp = was.stamp(system, was.Footprint)
		}

		s.mu.Lock()
		isNewHour := !e.Ran.At.Truncate(time.Hour).Equal(now.Truncate(time.Hour))
		e.unsaved = e.unsaved || stamp != "" || !runsHere || isNewHour
		e.runsHere = runsHere
		e.Ran.At = now
		if stamp != "" {
			e.started(mark{At: now, Stamp: stamp})
			e.current = stamp
		}
		s.mu.Unlock()
	}
}

// inspect looks for changed files, and for obstacles. It returns when to do that again.
func (s *Scheduler) inspect() time.Duration {
	system := sync.OnceValue(s.systemStamp)
	status := s.options.Published.Status()
	isNews := false
	services := 0
	for _, g := range status.Groups {
		was, e := s.snapshot(g.Name)
		if e == nil {
			continue
		}
		stamp := was.stamp(system, was.Footprint)
		if was.canRehearse {
			services++
		}
		var found []problem.Problem
		// Without automatic rehearsals, nothing renews the footprint.
		isStale := !was.cluster.Rehearse && !was.Trial.holdsFor(stamp)
		if was.canRehearse && !isStale {
			found = s.findObstacles(status, g, was.Footprint)
		}
		lasting := slices.DeleteFunc(slices.Clone(found), func(p problem.Problem) bool {
			return !slices.ContainsFunc(was.suspected, func(q problem.Problem) bool { return q.Key() == p.Key() })
		})

		s.mu.Lock()
		if e.Trial.At.Equal(was.Trial.At) { // otherwise a rehearsal has just inspected the group with a newer footprint
			e.observe(stamp)
			e.cancelObsoleteJob()
			e.suspected = found
			e.obstacles = lasting
		}
		isNews = isNews || e.unsettled == 1 || len(found) > 0 && len(was.suspected) == 0
		s.mu.Unlock()
	}
	if isNews {
		return settleTime
	}
	return process.UntilTick(inspectInterval * time.Duration(1+services/groupsPerInterval))
}

func (e *entry) observe(stamp string) {
	e.unsettled++
	if stamp == e.current {
		e.unsettled = 0
	}
	e.current = stamp
}

// findObstacles returns the obstacles that would keep a group from starting on this node, but that the sandbox hides.
// It looks only while the group runs elsewhere and this node owns no group that would be displaced, because otherwise
// the ports are legitimately in use.
func (s *Scheduler) findObstacles(status *api.Status, g api.GroupStatus, footprint rehearsal.Footprint) []problem.Problem {
	node := s.options.Node
	displaces := slices.ContainsFunc(g.Apart, func(name string) bool {
		other, _ := status.FindGroup(name)
		return other.Owner == node
	})
	if !standsBy(status, g, node) || displaces {
		return nil
	}
	return footprint.Obstacles(g.Name)
}

// runsCompletely reports whether a group runs, and an operator has stopped none of its resources. A start without them
// proves nothing about them, and a rehearsal would start what the operator has stopped.
func runsCompletely(g api.GroupStatus) bool {
	isDisabled := func(r api.ResourceStatus) bool { return r.Disabled }
	return g.State == api.GroupRunning && len(g.ResourceStops) == 0 && !slices.ContainsFunc(g.Resources, isDisabled)
}

// standsBy reports whether a group runs on another node alone, and no operator is working on it.
func standsBy(status *api.Status, g api.GroupStatus, node string) bool {
	isActiveHere := slices.ContainsFunc(g.Elsewhere, func(r api.ResourceStatus) bool { return r.Node == node })
	return runsCompletely(g) && isCandidate(g, node) && !isActiveHere && status.IsManaged(g, node)
}

// isCandidate reports whether a node might have to take over a group. A node that lacks a prerequisite does not count,
// because the status reports that already.
func isCandidate(g api.GroupStatus, node string) bool {
	isBanned := slices.ContainsFunc(g.Bans, func(b api.Ban) bool { return b.Node == node })
	isUnable := slices.ContainsFunc(g.Why, func(r api.Reason) bool {
		return r.Node == node && r.Code == placement.ReasonMissingDependency
	})
	return g.ShouldRun() && g.Owner != node && !isBanned && !isUnable
}

// publish passes the evidence to the core, and reports the problems.
func (s *Scheduler) publish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := s.options.Published.Status()
	var found []problem.Problem
	for _, g := range status.Groups {
		e := s.groups[g.Name]
		if e == nil {
			continue
		}
		if isCandidate(g, s.options.Node) {
			found = append(found, e.problems(status, g.Owner)...)
		}
		if evidence := e.toPublish(); evidence != e.published {
			e.published = evidence
			s.options.Deliver(protocol.Attested{Group: g.Name, Evidence: evidence})
		}
	}
	s.options.Report(found...)
}

func (e *entry) toPublish() api.Evidence {
	if e.runsHere { // the owner needs no evidence, and the time of the run keeps changing
		return api.Evidence{}
	}
	evidence := e.evidence(e.current)
	if e.cluster.Rehearse && !e.canRehearse {
		evidence.NotRehearsed = namesOf(e.omitted)
	}
	hasVerdict := evidence.Kind == api.EvidenceRehearsed || evidence.Kind == api.EvidenceFailed || evidence.Partial != ""
	if e.postponed != "" && !hasVerdict {
		evidence.NotRehearsed = e.postponed
	}
	return evidence
}

// problems returns the failed rehearsal and the obstacles.
func (e *entry) problems(status *api.Status, owner string) []problem.Problem {
	if e.Trial.Outcome.Verdict != control.RehearsalFailed {
		return e.obstacles
	}
	self, _ := status.FindNode(status.Node)
	differs := slices.ContainsFunc(self.Problems, func(p problem.Problem) bool {
		return p.Code == api.ProblemFilesDiffer && p.Group == e.group.Name
	})
	if !differs {
		owner = ""
	}
	return append([]problem.Problem{problemOf(e.Trial, owner)}, e.obstacles...)
}

// save writes the records that have changed.
func (s *Scheduler) save() {
	var records []record
	s.locked(func() {
		for _, e := range s.groups {
			if e.unsaved {
				e.unsaved = false
				records = append(records, e.record)
			}
		}
	})
	var failure error
	for _, r := range records {
		if err := store(s.options.Dir).save(r); err != nil {
			failure = err
		}
	}
	if failure != nil {
		s.options.Log.Warn("cannot save which groups have run or were rehearsed on this node: this record is lost if havend restarts", "error", failure)
	}
}
