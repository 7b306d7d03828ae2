package server

import (
	"fmt"
	"net/http"
	"slices"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control"
)

func (s *Server) directors(*http.Request) (any, error) {
	list := s.daemon.Directors()
	if list == nil {
		list = []status.Director{}
	}
	return control.DirectorReport{Node: s.daemon.Status().Node, Timestamp: s.now().UnixMilli(), Directors: list}, nil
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
			at := slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool {
				return d.Group == g.Name && d.Resource == r.Name
			})
			if at < 0 {
				continue
			}
			g.Resources = slices.Clone(g.Resources) // the status is shared
			text := fmt.Sprintf("%s: %s", d.Name, d.Count())
			if !d.Role.InTable() {
				text += fmt.Sprintf(" (as seen by %s)", s.Node)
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
