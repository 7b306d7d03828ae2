package address

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"haven/agents"
	"haven/config"
)

// An address with lvs_support is on lo where it does not run, so that the node
// is a real server of the director that has it (see package director/realserver).

var (
	_ agents.Standby  = (*Agent)(nil)
	_ agents.Verifier = (*Agent)(nil)
)

var errNoLoopback = errors.New("lvs_support: there is no directory to remember in what is on lo")

// lifted takes a started address off lo. It has been added to its interface
// first: so connections that were open over lo never see it gone. Not being
// able to is no failed start, for in both places it works too.
func (a *Agent) lifted(c *agents.Call, s Spec, r agents.Report) agents.Report {
	if !s.RealServer {
		return r
	}
	err := errNoLoopback
	if a.Loopback != nil {
		var changed []string
		changed, err = a.Loopback.Lift(c.Key(), s.Addr)
		said(c, changed)
	}
	if err != nil {
		r.Reason = strings.TrimPrefix(r.Reason+"; still on lo: "+err.Error(), "; ")
	}
	return r
}

// lowered puts a stopped address on lo. Not being able to is no failed stop: the
// standing work tries it again.
func (a *Agent) lowered(c *agents.Call, s Spec) agents.Report {
	r := agents.Report{Outcome: agents.Stopped}
	if !s.RealServer {
		return r
	}
	if err := a.lower(c, s); err != nil {
		r.Reason = "this node is no real server: " + err.Error()
	}
	return r
}

func (a *Agent) lower(c *agents.Call, s Spec) error {
	if a.Loopback == nil {
		return errNoLoopback
	}
	changed, err := a.Loopback.Keep(c.Key(), s.Addr)
	said(c, changed)
	return err
}

// Stands reports whether the address has lvs_support.
func (*Agent) Stands(r config.Resource) bool { return Supports(r) }

// Standby keeps the address on lo.
func (a *Agent) Standby(_ context.Context, c *agents.Call) error {
	s, err := FromResource(c.Resource)
	if err != nil {
		return err
	}
	return a.lower(c, s)
}

// Retire takes the address off lo, unless somebody else wants it there.
func (a *Agent) Retire(_ context.Context, c *agents.Call) error {
	if a.Loopback == nil {
		return nil
	}
	changed, err := a.Loopback.Release(c.Key())
	said(c, changed)
	return err
}

func said(c *agents.Call, changed []string) {
	if len(changed) > 0 && c.Log != nil {
		c.Log.Info("the loopback interface follows", "group", c.Group, "resource", c.Resource.Name, "changed", strings.Join(changed, "; "))
	}
}

// Verify warns of a director that balances what it gets as a real server.
func (*Agent) Verify(c *config.Cluster, g *config.Group, i int) []string {
	s, err := FromResource(g.Resources[i])
	if err != nil || !s.RealServer {
		return nil
	}
	return Circles(c, s.Addr)
}

// Circles says which directors keep their table also where the address is on lo:
// a packet that one of them passes to such a node is balanced again there.
func Circles(c *config.Cluster, a netip.Addr) (doubts []string) {
	if c == nil {
		return nil
	}
	for _, d := range c.Directors {
		if d.Everywhere && slices.ContainsFunc(d.Virtual, func(v config.Virtual) bool { return v.Address.Addr() == a }) {
			doubts = append(doubts, fmt.Sprintf("[ipvs.%s] has everywhere = true, and %s is on lo of the nodes that wait: what the director passes to one of them is balanced there once more and may go in circles; leave everywhere out", d.Name, a))
		}
	}
	return doubts
}
