package cluster

import (
	"slices"
	"time"

	"haven/config"
)

// maxQueuedHooks limits the hooks of one group that wait. Roles that come and go while it is reached are not told.
const maxQueuedHooks = 64

type (
	// RunHook runs a hook of a group, and answers HookEnded.
	RunHook struct {
		Group   string
		Hook    config.Hook
		Reason  string // a sentence for people
		Command []string
		User    string // empty: root
		Timeout time.Duration
	}

	// HookEnded answers RunHook.
	HookEnded struct {
		Group   string
		Failure string // empty if the hook has succeeded
	}

	// KeepRole keeps a Role for the next daemon of this boot (Options.Roles), before any later RunHook begins.
	KeepRole struct{ Role Role }
)

func (RunHook) effect()  {}
func (KeepRole) effect() {}
func (HookEnded) event() {}

// Role is what the hooks of a group have done on this node.
type Role struct {
	Group string `json:"group"`
	// Told is the last hook that has ended. It is empty while one runs, so that the next daemon tells the role again.
	Told     config.Hook   `json:"told,omitempty"`
	Started  bool          `json:"started,omitempty"` // start has begun, and stop has not ended since
	Failures []HookFailure `json:"failures,omitempty"`
	Regained uint64        `json:"regained,omitempty"` // groupState.Regained at the last start
}

// HookFailure is a hook whose last run on a node has failed.
type HookFailure struct {
	Hook      config.Hook `json:"hook"`
	Node      string      `json:"node"`
	Reason    string      `json:"reason"`
	Timestamp int64       `json:"timestamp"`
	Cleaned   uint64      `json:"cleaned,omitempty"` // entry of the group's newest cleanup before it
}

// hookQueue holds the hooks of one group on this node.
type hookQueue struct {
	done    Role
	waiting []queuedHook
	running bool // the first of waiting
	full    bool // the log has said so

	// As done will be when all that wait have ended.
	told    config.Hook
	started bool

	idleSince   Instant // since when the group is stopped here and no role has been told; see rolePatience
	handingOver bool    // the group has been stopped on purpose, and the hooks for that have not ended
}

type queuedHook struct {
	hook    config.Hook
	reason  string
	skipped bool // it only changes the Role
}

// tell queues a hook, unless it was the last one.
func (h *hookQueue) tell(hook config.Hook, reason string) {
	h.put(queuedHook{hook: hook, reason: reason})
}

// skipTo changes the role without running its hook.
func (h *hookQueue) skipTo(hook config.Hook) { h.put(queuedHook{hook: hook, skipped: true}) }

func (h *hookQueue) put(q queuedHook) {
	if h.told != q.hook {
		h.waiting = append(h.waiting, q)
		h.told, h.idleSince = q.hook, Instant{}
		h.started = q.hook == config.HookStart || h.started && q.hook != config.HookStop
	}
}

// busy reports whether a hook runs or waits. h may be nil.
func (h *hookQueue) busy() bool { return h != nil && len(h.waiting) > 0 }

// owes reports whether a hook runs or waits, or stop is still to come. h may be nil.
func (h *hookQueue) owes() bool { return h.busy() || h != nil && h.started }

// stopping reports whether what start has begun may still be there, because stop runs or waits. h may be nil.
func (h *hookQueue) stopping() bool { return h.busy() && h.done.Started }

// advanceHooks queues the hooks that are due, and runs the next one. No resource of the group ever waits for it.
func (ln *localNode) advanceHooks(lg *localGroup) {
	if !lg.def.Hooks.Any() && !lg.hooks.busy() {
		if lg.hooks != nil {
			ln.emit(KeepRole{Role{Group: lg.name}})
		}
		lg.hooks, lg.hookless = nil, lg.hookless || ln.isIn()
		ln.index.hooking.set(lg, false) // the hooks may have been removed while the last one ran
		return
	}
	if lg.hooks == nil {
		ln.beginHooks(lg)
	}
	h := lg.hooks
	if len(h.waiting) < maxQueuedHooks {
		ln.followRole(lg)
	} else if !h.full {
		h.full = true
		ln.note(LevelWarn, NoticeHook, lg.name, "", "%d hooks of group %s wait: until there is room, only its newest role counts", len(h.waiting), lg.name)
	}
	for h.busy() && !h.running {
		ln.runHook(lg)
	}
	if !h.busy() {
		h.handingOver, h.full = false, false
	}
	ln.index.hooking.set(lg, h.busy())
}

// beginHooks continues where the previous daemon has ended. Hooks that are added to a group are not run for what has happened before.
func (ln *localNode) beginHooks(lg *localGroup) {
	h := &hookQueue{done: Role{Group: lg.name}}
	lg.hooks = h
	if kept, ok := ln.roles[lg.name]; ok && !lg.hookless {
		h.done, h.told, h.started = kept, kept.Told, kept.Started
	}
	delete(ln.roles, lg.name)
	if !lg.hookless {
		return
	}
	if lg.since != 0 {
		h.skipTo(config.HookStart)
	}
	ln.followRole(lg)
	for i := range h.waiting {
		h.waiting[i].skipped = true
	}
}

// runHook begins the first hook that waits.
func (ln *localNode) runHook(lg *localGroup) {
	h, hooks := lg.hooks, &lg.def.Hooks
	next := h.waiting[0]
	h.done.Told, h.done.Started = "", h.done.Started || next.hook == config.HookStart
	command := hooks.Command(next.hook)
	if next.skipped || command == nil {
		ln.finishHook(h)
		return
	}
	h.running = true
	ln.emit(KeepRole{h.done})
	ln.emit(RunHook{Group: lg.name, Hook: next.hook, Reason: next.reason, Command: command, User: hooks.User, Timeout: hooks.Limit()})
}

func (ln *localNode) finishHook(h *hookQueue) {
	hook := h.waiting[0].hook
	h.done.Told, h.done.Started = hook, h.done.Started && hook != config.HookStop
	h.waiting, h.running = h.waiting[1:], false
	ln.emit(KeepRole{h.done})
}

// hookEnded reports the result of a hook. It changes nothing else: a failing hook moves no group.
func (ln *localNode) hookEnded(ev HookEnded) {
	lg := ln.groups[ev.Group]
	if lg == nil || lg.hooks == nil || !lg.hooks.running {
		return
	}
	h := lg.hooks
	hook := h.waiting[0].hook
	h.done.Failures = slices.DeleteFunc(slices.Clone(h.done.Failures), func(f HookFailure) bool { return f.Hook == hook })
	if ev.Failure == "" {
		ln.note(LevelInfo, NoticeHook, lg.name, "", "hook %s of group %s has run", hook, lg.name)
	} else {
		h.done.Failures = append(h.done.Failures, HookFailure{Hook: hook, Reason: ev.Failure, Timestamp: ln.now.Wall, Cleaned: lg.cleaned})
		ln.publish(Notice{Level: LevelWarn, Kind: NoticeHookFailed, Group: lg.name, Cause: ev.Failure},
			"hook %s of group %s has failed on %s: %s", hook, lg.name, ln.node, ev.Failure)
	}
	ln.finishHook(h)
	ln.touchGroup(lg.name)
}

// reportHooks adds the state of the hooks to a group's report.
func (ln *localNode) reportHooks(lg *localGroup, rep *GroupReport) {
	if h := lg.hooks; h != nil {
		rep.HookFailures, rep.AwaitHooks = h.done.Failures, h.busy() && (h.handingOver || ln.leaving || h.told == config.HookStart)
	}
}

// hookFailures returns those of a node's report that still count: the hook exists, and no cleanup has come since.
func hookFailures(g *groupState, node string, rep GroupReport) (failures []HookFailure) {
	for _, f := range rep.HookFailures {
		if f.Node = node; f.Cleaned >= g.Cleaned && g.Group.Hooks.Command(f.Hook) != nil {
			failures = append(failures, f)
		}
	}
	return failures
}

// handOverTime returns how long the hooks may take that follow a planned stop: stop, and standby or shutdown.
func handOverTime(hooks *config.GroupHooks) time.Duration {
	if !hooks.Any() {
		return 0
	}
	return 2 * hooks.Limit()
}

// runsHooksFor returns the node whose hooks a group waits for after a planned stop, or "". People stop services
// in them. A takeover never waits: then the group still has its owner, or that node is silent.
func (c *coordinator) runsHooksFor(g *groupState) string {
	p := c.peers[g.Last]
	if g.Owner != "" || p == nil || !p.report[g.Group.Name].AwaitHooks || g.Last != c.node && c.isSilent(g.Last) {
		return ""
	}
	c.open++
	return g.Last
}
