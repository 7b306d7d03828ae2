package control

import (
	"context"
	"net/http"

	"haven/control/internal/wire"
)

// OutdateRequest asks a node to mark its copy of a DRBD resource as outdated.
type OutdateRequest struct {
	Node     string `json:"node"`
	Resource string `json:"resource"` // as in drbd.conf
}

// Outdated is the node's answer. Code is the exit code for DRBD's fence-peer
// handler: 3 its copy is inconsistent, 4 it is outdated now, 6 it is Primary; any
// other: nothing is known.
type Outdated struct {
	Code int    `json:"code"`
	Text string `json:"text"`
}

// Outdate asks a node to mark its copy of a DRBD resource as outdated.
func (c *Client) Outdate(ctx context.Context, o OutdateRequest) (Outdated, error) {
	return call[Outdated](ctx, c, wire.OutdateTimeout, http.MethodPost, "/v1/drbd/outdate", o)
}
