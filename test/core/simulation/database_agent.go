package simulation

import (
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/config"
)

// databaseAgent is the part of a daemon that reconciles the node's server with its task. It works
// asynchronously, and completes a task even if the next one has arrived.
type databaseAgent struct {
	daemon    *daemon
	group     string // of the newest task
	mode      config.Replication
	task      replication.Task // the newest
	done      replication.Task // the last one that it has carried out
	mark      uint64           // the primary's position then
	preparing time.Duration    // since when that task has had its successor
	busy      bool
	reportDue bool // send a report even if nothing has changed
	reported  replication.Report

	start promotionOrder // the newest
}

// promotionOrder is what a start knew when it began. It may end much later, if its machine is suspended.
type promotionOrder struct {
	waitFor []string
	lineage string
	grant   uint64
}

// job is a rewind or a copy. It outlives the daemon.
type job struct{ role replication.Role }

// maxLag is the lag up to which an asynchronous replica keeps up.
const maxLag = 10 * time.Second

func (n *node) replicate(e protocol.Replicate) {
	s := n.w.database(e.Resource).serverOn(n)
	a := &s.agent
	if a.daemon != n.daemon {
		*a = databaseAgent{daemon: n.daemon, start: a.start}
	}
	if e.Gone {
		if a.group == "" || a.group == e.Group { // otherwise another group has taken the database over
			n.w.tracef("%s no longer manages the database of %s", n.name, e.Group)
			a.daemon = nil
		}
		return
	}
	a.group = e.Group
	if n.w.opts.Notes != nil {
		n.w.opts.Notes(fmt.Sprintf("%8.3f   %s has the task %+v for %s", n.w.now.Seconds(), n.name, e.Task, e.Group))
	}
	a.task = e.Task
	a.mode = e.Resource.Replication
	a.reportDue = true
	s.reconcile()
}

// reconcile lets the agent take its next step, if there is one.
func (s *server) reconcile() {
	w := s.db.w
	a := &s.agent
	d := s.n.daemon
	if d == nil || a.daemon != d || a.busy || !s.n.responsive() {
		return
	}
	if !a.reportDue && s.converged() && sameReport(s.report(), a.reported) {
		return
	}

	task := a.task
	mode := a.mode
	due := a.reportDue
	a.busy = true
	a.reportDue = false
	took := w.between(2*time.Millisecond, 40*time.Millisecond)
	if w.opts.Noise && w.agentRandom.IntN(20) == 0 {
		took *= 20
	}
	var finish func()
	finish = func() {
		switch {
		case s.n.daemon != d:
		case !s.n.responsive():
			w.after(replicationInterval, finish)
		case a.daemon != d:
			a.busy = false
		default:
			s.execute(task, mode)
			a.busy = false
			if r := s.report(); due || !sameReport(r, a.reported) {
				a.reported = r
				s.n.deliver(protocol.DatabaseReported{Group: a.group, Report: r})
			}
			if a.reportDue {
				s.reconcile()
			}
		}
	}
	w.after(took, finish)
}

func sameReport(a, b replication.Report) bool {
	sameState := a.Index == b.Index && a.Role == b.Role && a.Error == b.Error && a.Empty == b.Empty && a.RolledBack == b.RolledBack
	sameData := a.Identity == b.Identity && a.Position == b.Position && len(a.DivergedBackups) == len(b.DivergedBackups)
	samePast := a.Unpromoted == b.Unpromoted && a.Standalone == b.Standalone && a.Received == b.Received
	return sameState && sameData && samePast && a.Switchover == b.Switchover && slices.Equal(a.Replicas, b.Replicas)
}

func (s *server) converged() bool {
	a := &s.agent
	done := a.done.Index == a.task.Index && a.done.Duty == a.task.Duty
	switch a.task.Duty {
	case replication.Lead:
		return done || s.promotion == 0
	case replication.Follow:
		return done && s.source != nil && s.canFollow(s.source)
	case replication.Detach:
		return done && s.running
	}
	return true
}

// execute does what can be done now for a task. Only a start promotes a server, and only a stop demotes it,
// unless an administrator has promoted it.
func (s *server) execute(task replication.Task, mode config.Replication) {
	a := &s.agent
	r := s.resource()
	operationPending := r != nil && (r.op != nil || r.stuck != nil)
	if !operationPending {
		s.undoManualPromotion(task.Duty)
	}
	wrongRole := (task.Duty == replication.Lead) != (s.promotion > 0)
	switch {
	case task.Duty == replication.Watch:
	case operationPending || wrongRole:
		return
	case task.Duty == replication.Lead:
		if s.hangs() {
			return
		}
		s.rolledBack = s.rolledBack && !task.MayBeRestored
		s.waitFor = task.WaitFor
		s.mode = mode
		if a.done.Duty != task.Duty || a.done.Index != task.Index {
			a.mark = s.history.position()
		}
		if a.done.Successor != task.Successor {
			a.preparing = s.db.w.now
		}
		s.acknowledge()
	case s.hangs() && task.Duty == replication.Detach && s.source != nil:
		s.terminate() // nothing else keeps it from acknowledging more
		return
	case s.hangs() || s.job != nil || s.damaged:
	case task.Duty == replication.Detach:
		s.running = true
		s.source = nil
	default:
		s.follow(s.db.w.byName[task.Primary.Member()], task.KeepData)
	}
	a.done = task
}

// undoManualPromotion demotes a server that an administrator has promoted, if its duty is to be read-only.
func (s *server) undoManualPromotion(duty replication.Duty) {
	mustBeReadOnly := duty == replication.Follow || duty == replication.Detach
	if mustBeReadOnly && s.promotion > 0 && s.resource().foreign && !s.hangs() {
		s.db.w.tracef("%s demotes the server of %s", s.n.name, s.db.group)
		s.resource().set(stateStopped)
	}
}

func (s *server) follow(n *node, keepData bool) {
	s.running = true
	if n == nil || n == s.n {
		s.source = nil
		return
	}
	primary := s.db.serverOn(n)
	if s.source == nil {
		s.applied = s.history.position()
	}
	s.source = primary
	available := primary.isActivePrimary() && s.reaches(primary)
	s.committedAlone = s.committedAlone && !(available && s.canFollow(primary))
	if s.identity != primary.identity || !available || s.canFollow(primary) || keepData || s.committedAlone {
		return
	}
	s.db.checkRewound(s, primary)
	s.source = nil
	s.startJob(replication.RoleRewind, primary, func() {
		s.db.w.tracef("%s rewinds %s by %d writes", s.n.name, s.db.group, primary.history.countMissing(s.history))
		s.history.setPrefix(s.history, s.history.commonPrefix(primary.history))
	})
}

// reinitialize is `haven database copy`.
func (s *server) reinitialize() error {
	a := &s.agent
	following := s.n.responsive() && a.daemon == s.n.daemon && a.task.Duty == replication.Follow
	if !following || s.promotion > 0 || s.job != nil {
		return fmt.Errorf("the server of %s is not to be a replica now", s.n.name)
	}
	primary := s.db.serverOn(s.db.w.byName[a.task.Primary.Member()])
	if !primary.isActivePrimary() || !s.reaches(primary) {
		return fmt.Errorf("%s reaches no primary", s.n.name)
	}
	s.startJob(replication.RoleCopying, primary, func() {
		s.db.w.tracef("%s has a new copy of %s", s.n.name, s.db.group)
		s.identity = primary.identity
		s.history = slices.Clone(primary.history)
		s.incomplete = false
		s.standalone = false
	})
	return nil
}

// startJob stops the server and runs a job. An interrupted job leaves the data damaged.
func (s *server) startJob(role replication.Role, primary *server, finish func()) {
	w, j := s.db.w, &job{role}
	s.terminate()
	s.job = j
	s.keptAside++
	w.after(w.between(500*time.Millisecond, 2*time.Second), func() {
		if s.job != j {
			return
		}
		s.job = nil
		s.damaged = !primary.isActivePrimary() || !s.reaches(primary) || s.n.suspended
		if !s.damaged {
			finish()
		}
	})
}

func (s *server) abortJob() {
	if s.job != nil {
		s.job = nil
		s.damaged = true
	}
}

func (s *server) role() replication.Role {
	switch {
	case s.job != nil:
		return s.job.role
	case !s.running:
		return replication.RoleStopped
	case s.hangs():
		return replication.RoleUnknown
	case s.promotion > 0:
		return replication.RolePrimary
	case s.db.w.now < s.readyAt:
		return replication.RoleStarting
	case s.source != nil && s.source.isActivePrimary() && s.source.canStreamTo(s):
		return replication.RoleReplica
	}
	return replication.RoleDetached
}

func (s *server) report() replication.Report {
	a := &s.agent
	r := replication.Report{Index: a.done.Index, Engine: "Model 1", Role: s.role(), Unpromoted: s.unpromoted}
	if s.responsive() {
		r.Identity = s.identity
		r.Standalone = s.standalone
		r.Empty = s.wiped && len(s.history) == 0
	}
	if s.db.anonymous && a.task.Primary.IsZero() {
		r.Identity = ""
		r.Source = s.formerSource
	}
	lostData := s.rolledBack && (!a.done.MayBeRestored || !a.done.Primary.Is(s.n.name))
	r.RolledBack = lostData && a.done.Duty == replication.Lead && s.isActivePrimary() || s.rolledBack && a.done.Duty == replication.Detach
	if s.keptAside > 0 {
		r.DivergedBackups = []string{"/var/lib/aside"}
	}
	r.Received = s.received()
	r.Error, r.Fix = s.trouble(lostData)
	detached := r.Role == replication.RoleDetached || r.Role == replication.RoleStarting
	if r.Error == "" && a.done.Duty == replication.Detach && detached {
		r.Position = replication.Position{Known: true, Offset: s.history.position(), Unit: replication.Transactions}
	}
	if a.done.Duty == replication.Lead && s.isActivePrimary() {
		r.Replicas = s.replicas()
		r.Switchover = s.switchover()
	} else if a.done.Duty == replication.Lead {
		r.Index = 0
	}
	return r
}

// received returns Report.Received.
func (s *server) received() replication.Position {
	if s.role() != replication.RoleDetached {
		return replication.Position{}
	}
	return replication.Position{Known: true, Offset: s.history.position(), Unit: replication.Transactions}
}

// trouble returns Report.Error and Report.Fix.
func (s *server) trouble(lostData bool) (trouble, remedy string) {
	newCopy := replication.CopyCommand(s.agent.group)
	hasSource := s.source != nil && s.source.isActivePrimary()
	switch {
	case s.damaged && s.job == nil:
		return "the server needs a new copy of the data", newCopy
	case hasSource && s.source.identity != s.identity:
		return "the server has another database than the primary", newCopy
	case hasSource && (s.agent.done.KeepData || s.committedAlone) && !s.canFollow(s.source):
		return "the server has writes that the primary has not", newCopy
	case lostData && s.agent.done.Duty == replication.Detach:
		return "the server's data is older than it was", ""
	case s.incomplete:
		return "the server may lack writes that it has acknowledged", ""
	}
	return "", ""
}

func (s *server) replicas() (all []replication.Replica) {
	w := s.db.w
	file, ok := w.ops.configs[s.n.daemon.configured]
	if !ok {
		file = s.n.file
	}
	def, _ := file.Group(s.agent.group)
	for _, name := range def.Nodes {
		st := s.streamTo(s.db.serverOn(w.byName[name]))
		if st == nil {
			continue
		}
		var lag time.Duration
		if len(st.sent) > 0 {
			lag = (w.now - st.sent[0].at).Truncate(time.Second)
		}
		r := replication.Replica{Node: name, Lag: lag, KeepsUp: lag < 2*time.Second, CaughtUp: st.received >= s.agent.mark}
		if st.replica.slowApply {
			unapplied := st.received - min(st.replica.applied, st.received)
			r.Lag = max(lag, (time.Duration(unapplied) * replicationInterval).Truncate(10*time.Second))
		}
		if s.mode == config.Asynchronous {
			r.KeepsUp = lag <= maxLag && st.received >= st.startPosition
			r.CaughtUp = r.KeepsUp
		}
		all = append(all, r)
	}
	return all
}

// switchover returns how far the primary has prepared for its successor. Its checkpoint takes no time.
func (s *server) switchover() replication.Switchover {
	const (
		maxSwitchoverLag = 2 * time.Second
		overdueAfter     = 10 * time.Second
	)
	w := s.db.w
	node := s.agent.done.Successor
	if node == "" {
		return replication.Switchover{}
	}
	successor := s.db.serverOn(w.byName[node])
	if s.canStreamTo(successor) && !successor.slowApply && successor.lag <= maxSwitchoverLag {
		return replication.Switchover{Successor: node, Step: replication.SwitchoverReady}
	}
	overdue := w.now-s.agent.preparing >= overdueAfter
	return replication.Switchover{Successor: node, Step: replication.SwitchoverCatchUp, Overdue: overdue, Stalled: overdue}
}

// recordStart is called when a start of the primary role begins, however that ends.
func (s *server) recordStart(group string) {
	_, grant := s.n.ownerOf(group)
	s.agent.start = promotionOrder{waitFor: s.agent.task.WaitFor, lineage: s.n.lineage(), grant: grant}
	s.unpromoted = s.promotion == 0 && s.agent.task.Provisional
}

// commitPromotion tells the daemon at once that the server may accept writes.
func (s *server) commitPromotion() {
	s.unpromoted = false
	if a := &s.agent; a.reported.Unpromoted && a.daemon != nil && a.daemon == s.n.daemon {
		a.reported.Unpromoted = false
		s.n.deliver(protocol.DatabaseReported{Group: a.group, Report: a.reported})
	}
}

// beginPromotion prepares a start of the primary role.
func (s *server) beginPromotion(o *operation) {
	a := &s.agent
	promotable := a.daemon == s.n.daemon && a.task.Duty == replication.Lead && s.responsive()
	if s.promotion == 0 && !promotable {
		o.outcome = api.Failed
		o.effect = stateStopped
		o.reason = "the server cannot be promoted now"
	}
}
