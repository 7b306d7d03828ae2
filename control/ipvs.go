package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"haven/cluster/api"
	"haven/director/status"
)

// DirectorReport is the state of one node's directors.
type DirectorReport struct {
	Node      string            `json:"node"`
	Timestamp int64             `json:"timestamp"` // Unix milliseconds when this was answered
	Directors []status.Director `json:"directors"`
}

// Directors asks for the node's directors: their services and real servers.
func (c *Client) Directors(ctx context.Context) (DirectorReport, error) {
	return call[DirectorReport](ctx, c, QueryTimeout, http.MethodGet, "/v1/directors", nil)
}

func (s *Server) directors(*http.Request) (any, error) {
	list := s.daemon.Directors()
	if list == nil {
		list = []status.Director{}
	}
	return DirectorReport{Node: s.daemon.Status().Node, Timestamp: s.now().UnixMilli(), Directors: list}, nil
}

// withDirectorDetails adds to each director's resource how many servers are up. The counts come from this
// node's checks, and are marked so if the group runs elsewhere.
func withDirectorDetails(s api.Status, directors []status.Director) api.Status {
	if len(directors) == 0 {
		return s
	}
	s.Groups = slices.Clone(s.Groups)
	for i := range s.Groups {
		g := &s.Groups[i]
		for _, d := range directors {
			at := slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool { return d.Group == g.Name && d.Resource == r.Name })
			if at < 0 {
				continue
			}
			g.Resources = slices.Clone(g.Resources) // the status is shared
			text := fmt.Sprintf("%s: %s", d.Name, d.Count())
			if !d.Role.InTable() {
				text += fmt.Sprintf(" (as %s sees them)", s.Node)
			}
			r := &g.Resources[at]
			if r.Detail != "" {
				text = r.Detail + "; " + text
			}
			r.Detail = text
		}
	}
	return s
}
