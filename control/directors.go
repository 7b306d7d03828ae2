package control

import (
	"context"
	"net/http"

	"haven/agents/ipvs/director/status"
	"haven/control/internal/wire"
)

// DirectorReport is the state of one node's directors.
type DirectorReport struct {
	Node      string            `json:"node"`
	Timestamp int64             `json:"timestamp"` // Unix milliseconds when this was answered
	Directors []status.Director `json:"directors"`
}

// Directors asks for the node's directors: their services and real servers.
func (c *Client) Directors(ctx context.Context) (DirectorReport, error) {
	return call[DirectorReport](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/directors", nil)
}
