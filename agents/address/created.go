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

// An earlier resource of the group may create the interface of an address: a VPN, a VLAN or a bridge.
// Its absence is then not a missing prerequisite, and only a start shows whether its name is right.

// creationWait is how long a start waits for such an interface. A service may create it a moment after its own start.
const creationWait = 3 * time.Second

// toBeCreated reports whether the interface is missing, and an earlier resource may create it.
func (a *Agent) toBeCreated(c *agents.Call, s Spec) bool {
	return s.Interface != "" && a.missing(s.Interface) && len(c.InterfaceCreators()) > 0
}

// awaitInterface waits for an interface that an earlier resource may create. Its error must be reported as
// Failed. After Unable, the next monitor would find nothing missing, and the start would be retried forever.
func (a *Agent) awaitInterface(ctx context.Context, c *agents.Call, s Spec) error {
	if len(c.Earlier) == 0 {
		return nil
	}
	deadline := time.Now().Add(creationWait)
	for a.toBeCreated(c, s) {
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
	return fmt.Errorf("there is no interface %s, and %s did not create it; check the name with ip link",
		s.Interface, names(c.InterfaceCreators()))
}

// unknownInterface warns of an interface that is missing here, unless an earlier resource
// mentions it, as wg-quick@wg0 does.
func (a *Agent) unknownInterface(c *agents.Call, s Spec) []string {
	mentions := func(r config.Resource) bool {
		words := slices.Concat([]string{r.Name, r.Agent}, r.Args, slices.Collect(maps.Values(r.Params)))
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(w, s.Interface) })
	}
	if !a.toBeCreated(c, s) || slices.ContainsFunc(c.InterfaceCreators(), mentions) {
		return nil
	}
	return []string{fmt.Sprintf("there is no interface %s: the start will fail unless %s creates it; check the name with ip link",
		s.Interface, names(c.InterfaceCreators()))}
}

func names(resources []config.Resource) string {
	var all []string
	for _, r := range resources {
		all = append(all, r.Name)
	}
	return strings.Join(all, " or ")
}
