package api

import "haven/config"

// HookFailure is a hook whose last run on a node has failed.
type HookFailure struct {
	Hook      config.Hook `json:"hook"`
	Node      string      `json:"node"`
	Reason    string      `json:"reason"`
	Timestamp int64       `json:"timestamp"`
	Cleaned   uint64      `json:"cleaned,omitempty"` // entry of the group's newest cleanup before it
}
