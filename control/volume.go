package control

import (
	"context"
	"encoding/json"
	"net/http"

	"haven/control/internal/wire"
)

// VolumeRequest is a request of haven drbd create, resync or grow to one node.
type VolumeRequest struct {
	Node string `json:"node"`
	// Request is a Request of package agents/drbd/volume. It is not a stable interface.
	Request json.RawMessage `json:"request"`
}

// Volume passes a request to a node, and returns its Reply.
func (c *Client) Volume(ctx context.Context, r VolumeRequest) (json.RawMessage, error) {
	return call[json.RawMessage](ctx, c, wire.VolumeTimeout, http.MethodPost, "/v1/drbd/volume", r)
}
