package startup

import (
	"context"
	"fmt"
	"slices"

	"haven/agents"
)

// checkOwnAddresses refuses a first configuration by which this node would lose its only address in a network. A running
// cluster asks the operator about such a change. Nobody can be asked at a first start, so the file has to confirm it.
func (s *Files) checkOwnAddresses() error {
	ctx := context.Background() // an uncontested trial of an address waits for nothing
	for _, g := range s.Loaded.Cluster.Groups {
		for _, r := range g.Resources {
			if !r.Address || !slices.Contains(g.Nodes, s.Node) {
				continue
			}
			found, err := s.Registry.Find(r.Agent)
			if err != nil || found.Kind != agents.Native {
				continue // only a built-in agent can tell
			}
			call := &agents.Call{Group: g.Name, Resource: r, Depth: agents.Trial, Uncontested: true}
			if p, _ := agents.First(agents.Diagnose(ctx, found.Agent, call), agents.NodesOwn); p.Fix != "" {
				return PermanentError{Err: fmt.Errorf("%s: group %s would take %s from %s, which has no other address of its own "+
					"in that network; %s", s.Loaded.Source.Files[0], g.Name, p.Headline, s.Node, p.Fix)}
			}
		}
	}
	return nil
}
