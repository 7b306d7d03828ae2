package control

import (
	"context"
	"net/http"

	"haven/cluster/api"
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

// Outdater is a Daemon that reaches the DRBD of other nodes through their daemons.
type Outdater interface {
	// Outdate asks the node until it answers, at most until ctx ends.
	Outdate(ctx context.Context, o OutdateRequest) (Outdated, error)
}

func (s *Server) outdate(w http.ResponseWriter, r *http.Request) {
	var o OutdateRequest
	if !decode(w, r, &o) {
		return
	}
	if o.Node == "" || o.Resource == "" {
		writeError(w, http.StatusBadRequest, api.CodeUsage, "an outdate request needs a resource and a node")
		return
	}
	d, ok := s.daemon.(Outdater)
	if !ok {
		writeError(w, http.StatusNotFound, api.CodeUsage, "this daemon cannot outdate DRBD copies on other nodes")
		return
	}
	out, err := d.Outdate(r.Context(), o)
	s.log.Info("api: outdate a copy of DRBD on another node", "node", o.Node, "resource", o.Resource,
		"by", requester(r.Context()), "code", out.Code, "answer", out.Text, "error", err)
	s.respond(w, out, err)
}

// Outdate asks a node to mark its copy of a DRBD resource as outdated.
func (c *Client) Outdate(ctx context.Context, o OutdateRequest) (Outdated, error) {
	return call[Outdated](ctx, c, OutdateTimeout, http.MethodPost, "/v1/drbd/outdate", o)
}
