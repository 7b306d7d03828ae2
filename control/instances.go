package control

import (
	"context"
	"net/http"
	"time"

	"haven/control/internal/wire"
)

// InstanceAction is what happens to one node's instance of a service that runs on all nodes.
type InstanceAction string

// The actions on an instance.
const (
	InstanceReload  InstanceAction = "reload"
	InstanceRestart InstanceAction = "restart"
)

// InstanceStep is an action on the instance of one service.
type InstanceStep struct {
	Service string         `json:"service"`
	Action  InstanceAction `json:"action"`
}

// InstanceRequest asks a node to reload or restart its instances of services, and to check them afterwards.
type InstanceRequest struct {
	Node string `json:"node"`
	// ID is unique to the request. Without an ID nothing is changed, and the result has the steps that are needed.
	ID string `json:"id,omitempty"`
	// Steps are carried out in order. A request without steps asks how far the earlier request with that ID is.
	Steps []InstanceStep `json:"steps,omitempty"`
	// Timeout is how long the checks may fail after the last step. Zero means a default.
	Timeout time.Duration `json:"timeout,omitempty"`
	By      string        `json:"by,omitempty"` // set by the server
}

// InstanceResult says what an InstanceRequest would do on a node, or how far the request is.
type InstanceResult struct {
	// Node is the node that has the instances.
	Node string `json:"node"`
	// Steps lists each "service" with its "action", which is "reload" or "restart".
	Steps []InstanceStep `json:"steps,omitempty"`
	// Pending says what the node is waiting for. It is empty when the request has ended.
	Pending string `json:"pending,omitempty"`
	// Error says which step or check has failed.
	Error string `json:"error,omitempty"`
}

// ChangeInstances sends a request, and waits until the request or ctx ends. It calls progress whenever the node has begun
// to wait for something else.
func (c *Client) ChangeInstances(ctx context.Context, r InstanceRequest, progress func(text string)) (InstanceResult, error) {
	pending := ""
	for {
		result, err := call[InstanceResult](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/instances", r)
		if err != nil || result.Pending == "" {
			return result, err
		}
		if result.Pending != pending {
			pending = result.Pending
			progress(pending)
		}
		r.Steps = nil
	}
}
