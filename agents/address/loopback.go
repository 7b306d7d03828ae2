package address

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// A stopped address with lvs_support is kept on lo, which makes the node a real server of
// the active director (see package agents/internal/realserver).

var (
	_ agents.Standby = (*Agent)(nil)
)

var errNoLoopback = errors.New("lvs_support: no state directory is configured")

// removeFromLoopback removes a started address from lo. The address is already on its interface, so open connections
// never lose their address. An error does not fail the start, because the address also works in both places.
func (a *Agent) removeFromLoopback(c *agents.Call, s Spec, r agents.Report) agents.Report {
	if !s.RealServer {
		return r
	}
	err := errNoLoopback
	if a.Loopback != nil {
		var changed []string
		changed, err = a.Loopback.Suspend(c.Key(), s.Addr)
		LogLoopbackChanges(c, changed)
	}
	if err != nil {
		r.Reason = strings.TrimPrefix(r.Reason+"; still on lo: "+err.Error(), "; ")
	}
	return r
}

// addToLoopback puts a stopped address on lo. An error does not fail the stop; Standby retries.
func (a *Agent) addToLoopback(c *agents.Call, s Spec) agents.Report {
	r := agents.Report{Outcome: agents.Stopped}
	if !s.RealServer {
		return r
	}
	if err := a.setOnLoopback(c, s); err != nil {
		r.Reason = "this node is not a real server: " + err.Error()
	}
	return r
}

func (a *Agent) setOnLoopback(c *agents.Call, s Spec) error {
	if a.Loopback == nil {
		return errNoLoopback
	}
	changed, err := a.Loopback.Set(c.Key(), s.Addr)
	LogLoopbackChanges(c, changed)
	return err
}

// HasStandby reports whether the address has lvs_support.
func (*Agent) HasStandby(r config.Resource) bool { return HasLVSSupport(r) }

// Standby keeps the address on lo.
func (a *Agent) Standby(_ context.Context, c *agents.Call) error {
	s, err := FromResource(c.Resource)
	if err != nil {
		return err
	}
	return a.setOnLoopback(c, s)
}

// Retire removes the address from lo, unless another resource needs the address on lo.
func (a *Agent) Retire(_ context.Context, c *agents.Call) error {
	if a.Loopback == nil {
		return nil
	}
	changed, err := a.Loopback.Release(c.Key())
	LogLoopbackChanges(c, changed)
	return err
}

// LogLoopbackChanges logs what an operation has changed on lo, if anything.
func LogLoopbackChanges(c *agents.Call, changed []string) {
	if len(changed) > 0 && c.Log != nil {
		c.Log.Info("updated the loopback interface",
			"group", c.Group, "resource", c.Resource.Name, "changed", strings.Join(changed, "; "))
	}
}

// review warns about an interface that may be a typo, and about forwarding loops caused by lvs_support.
func (a *Agent) review(c *agents.Call) []problem.Problem {
	s, err := FromResource(c.Resource)
	if err != nil {
		return nil
	}
	warnings := agents.Finding(agents.Doubtful, cmp.Or(a.unknownInterfaceWarning(c, s), guessedInterfaceWarning(c, s)))
	if s.RealServer {
		warnings = append(warnings, ForwardingLoops(c.Cluster, s.Addr)...)
	}
	return warnings
}

// ForwardingLoops returns a warning for each director of the address that keeps its table on
// standby nodes. With the address on lo, those nodes would balance forwarded packets again.
func ForwardingLoops(c *config.Cluster, a netip.Addr) (warnings []problem.Problem) {
	for _, d := range c.Directors {
		if d.Everywhere && slices.ContainsFunc(d.Virtual, func(v config.Virtual) bool { return v.Address.Addr() == a }) {
			warnings = append(warnings, agents.Warningf(d.Name+" "+a.String(), "[ipvs.%s] has everywhere = true, and %s is on lo of the standby nodes: "+
				`they balance forwarded packets again, so packets may loop; remove the setting "everywhere"`, d.Name, a))
		}
	}
	return warnings
}
