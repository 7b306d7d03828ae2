package address

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
)

// An earlier resource of the group may create the interface of an address: a VPN, a VLAN or a bridge. The interface's
// absence is then not a missing prerequisite, and only a start shows whether its name is right.

// interfaceTimeout is how long a start waits for such an interface. A service may create the interface a moment after
// the service has started.
const interfaceTimeout = 3 * time.Second

// isInterfacePending reports whether the interface is missing, and an earlier resource may create it.
func (a *Agent) isInterfacePending(c *agents.Call, s Spec) bool {
	return s.Interface != "" && a.isInterfaceMissing(s.Interface) && len(c.InterfaceCreators()) > 0
}

// awaitInterface waits for an interface that an earlier resource may create. Its error must be reported as
// Failed. After Unable, the next monitor would find nothing missing, and the start would be retried forever.
func (a *Agent) awaitInterface(ctx context.Context, c *agents.Call, s Spec) error {
	if len(c.Earlier) == 0 {
		return nil
	}
	deadline := time.Now().Add(interfaceTimeout)
	for a.isInterfacePending(c, s) {
		if time.Now().After(deadline) {
			return notCreatedError(c, s)
		}
		if err := process.Pause(ctx, 20*time.Millisecond); err != nil {
			return notCreatedError(c, s)
		}
	}
	return nil
}

func notCreatedError(c *agents.Call, s Spec) error {
	return fmt.Errorf("interface %s does not exist, and %s did not create it; check the name with ip link",
		s.Interface, joinNames(c.InterfaceCreators()))
}

// unknownInterfaceWarning warns of an interface that is missing on this node, unless an earlier resource mentions the
// interface's name, as wg-quick@wg0 does.
func (a *Agent) unknownInterfaceWarning(c *agents.Call, s Spec) string {
	mentions := func(r config.Resource) bool {
		words := slices.Concat([]string{r.Name, r.Agent}, r.Args, slices.Collect(maps.Values(r.Params)))
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, s.Interface) })
	}
	if !a.isInterfacePending(c, s) || slices.ContainsFunc(c.InterfaceCreators(), mentions) {
		return ""
	}
	return fmt.Sprintf("interface %s does not exist: the start will fail unless %s creates it; check the name with ip link",
		s.Interface, joinNames(c.InterfaceCreators()))
}

func joinNames(resources []config.Resource) string {
	var all []string
	for _, r := range resources {
		all = append(all, r.Name)
	}
	return strings.Join(all, " or ")
}
