package protocol

import (
	"time"

	"haven/cluster/api"
	"haven/config"
)

type (
	// RunHook runs a hook of a group, and is answered by HookEnded.
	RunHook struct {
		Group   string
		Hook    config.Hook
		Reason  string // a human-readable sentence
		Command []string
		User    string // empty: root
		Timeout time.Duration
	}

	// HookEnded answers RunHook.
	HookEnded struct {
		Group   string
		Failure string // empty if the hook has succeeded
		Output  api.Output
	}

	// KeepRole keeps a HookRole for the next daemon of this boot (Options.Roles), before any later RunHook begins.
	KeepRole struct{ Role HookRole }
)

func (RunHook) effect() {}

func (KeepRole) effect() {}

func (HookEnded) event() {}

// HookRole is what the hooks of a group have done on this node.
type HookRole struct {
	Group string `json:"group"`
	// LastHook is the last hook that has ended. It is empty while a hook runs, so that the next daemon repeats an
	// interrupted hook.
	LastHook config.Hook       `json:"told,omitempty"`
	Started  bool              `json:"started,omitempty"` // the start hook has begun, and no stop hook has ended since
	Failures []api.HookFailure `json:"failures,omitempty"`
	Regained uint64            `json:"regained,omitempty"` // state.Group.Regained at the last start
}
