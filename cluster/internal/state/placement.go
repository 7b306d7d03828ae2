package state

import (
	"fmt"

	"haven/cluster/api"
	"haven/cluster/placement"
)

// DownReason returns why a group must not run anywhere, or a zero Reason.
func (g *Group) DownReason() api.Reason {
	switch {
	case g.Removed:
		return api.Reason{Code: placement.ReasonRemoved, Text: "it is no longer in the configuration"}
	case !g.Wanted:
		reason := api.Reason{Code: placement.ReasonStopped, Text: "it is stopped by order"}
		return reason.Until("haven resource start %s", g.Spec.Name)
	case g.Halted != "":
		return api.Reason{Code: placement.ReasonHalted, Text: g.Halted}.Until("haven resource start %s", g.Spec.Name)
	}
	return api.Reason{}
}

// WhyOutdated returns why another node may have newer data of the group than this one, or "".
func (g *Group) WhyOutdated(node string) string {
	switch n := g.NewerCopyThan(node); {
	case n == nil:
		return ""
	case n.Presumed:
		return fmt.Sprintf("%s may have written %s while %s was off", n.Holder, n.Resource, node)
	default:
		return fmt.Sprintf("%s alone has the newest data of %s", n.Holder, n.Resource)
	}
}
