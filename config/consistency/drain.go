package consistency

import (
	"fmt"

	"haven/config"
)

// validateDrain refuses a drain_timeout that Haven would not obey. It needs the agents' traits.
func (v *validator) validateDrain(g *config.Group) {
	if g.DrainTimeout == nil || *g.DrainTimeout == 0 {
		return
	}
	where := v.at("groups", g.Name, "drain_timeout")
	switch {
	case g.HasOneWriter():
		v.fail(where, fmt.Sprintf("group %q has storage or a database, so its clients cannot stay on a former owner", g.Name), "remove the line")
	case len(g.Addresses()) == 0:
		v.fail(where, fmt.Sprintf("group %q has no virtual IP, so it has no connections to keep", g.Name), "remove the line")
	}
}
