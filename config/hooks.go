package config

import (
	"cmp"
	"time"
)

// DefaultHookTimeout is how long a hook may run.
const DefaultHookTimeout = 30 * time.Second

// Hook names one of the hooks of a group, as its key does.
type Hook string

// The hooks of a group.
const (
	HookStart    Hook = "start"    // all of the group has been started on this node; an adoption does not count
	HookStop     Hook = "stop"     // the group has stopped on this node, for any reason
	HookStandby  Hook = "standby"  // the node could run the group, but does not
	HookFailed   Hook = "failed"   // the node cannot run the group: the group, a needed check or the link has failed
	HookShutdown Hook = "shutdown" // the node's daemon shuts down cleanly, whether or not the node had the group
)

// AllHooks lists the hooks of a group.
var AllHooks = []Hook{HookStart, HookStop, HookStandby, HookFailed, HookShutdown}

// GroupHooks are programs that run when a node's role for a group changes. Each is a program with all its
// arguments, or nil. A node runs one hook of a group at a time, in the order of the events. A hook that fails
// moves nothing.
type GroupHooks struct {
	Start    []string `json:"start,omitempty"`
	Stop     []string `json:"stop,omitempty"`
	Standby  []string `json:"standby,omitempty"`
	Failed   []string `json:"failed,omitempty"`
	Shutdown []string `json:"shutdown,omitempty"`

	User    string        `json:"user,omitempty"`    // empty: root
	Timeout time.Duration `json:"timeout,omitempty"` // for each; zero: DefaultHookTimeout
}

// Command returns the program and the arguments of a hook, or nil if it is not set.
func (h *GroupHooks) Command(hook Hook) []string {
	switch hook {
	case HookStart:
		return h.Start
	case HookStop:
		return h.Stop
	case HookStandby:
		return h.Standby
	case HookFailed:
		return h.Failed
	case HookShutdown:
		return h.Shutdown
	}
	return nil
}

// Any reports whether a hook is set.
func (h *GroupHooks) Any() bool {
	return len(h.Start)+len(h.Stop)+len(h.Standby)+len(h.Failed)+len(h.Shutdown) > 0
}

// EffectiveTimeout returns Timeout, or its default.
func (h *GroupHooks) EffectiveTimeout() time.Duration { return cmp.Or(h.Timeout, DefaultHookTimeout) }
