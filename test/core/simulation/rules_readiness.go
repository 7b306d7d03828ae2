package simulation

import (
	"errors"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
	"haven/problem"
)

// I33: OK implies failover. If the status is OK on every node, and does not say that a group has nowhere to go, then
// the group survives the loss of its owner, however slow or lossy the disks and the network are.

// failover cuts the power of the first node that runs a group, and waits until its groups run elsewhere (I33).
func (c *command) failover() error {
	w := c.w
	s := w.quorateStatus()
	if s == nil {
		return errors.New("there is no coordinator")
	}
	i := slices.IndexFunc(s.Groups, func(g api.GroupStatus) bool { return g.State == api.GroupRunning })
	if i < 0 || w.byName[s.Groups[i].Owner] == nil {
		return errors.New("no group runs")
	}
	owner := w.byName[s.Groups[i].Owner]

	var promised []config.Group
	for _, g := range s.Groups {
		def, _ := w.definition(s.Digest, g.Name)
		if owner.runs(&def) && w.applies("I33", w.whyMayNotFailOver(&g, owner)) {
			promised = append(promised, def)
		}
	}
	w.rules.recordDisturbance()
	if err := owner.crash(); err != nil {
		return err
	}

	limit := w.settleTimeout()
	for end := w.now + limit; len(promised) > 0 && w.now < end && w.violation == nil; {
		w.Run(time.Second)
		promised = slices.DeleteFunc(promised, func(def config.Group) bool {
			return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.runs(&def) })
		})
	}
	if len(promised) > 0 {
		w.violate("I33", "the status was OK, but %s is still down %s after %s lost power", promised[0].Name, limit, owner.name)
	}
	return nil
}

// whyMayNotFailOver returns why nothing promises that a group survives its owner.
func (w *World) whyMayNotFailOver(g *api.GroupStatus, owner *node) exemption {
	warns := func(n *node) bool {
		return n.responsive() && !n.witness && health.Assess(*n.daemon.status(), nil).Level != problem.OK
	}
	sharesSupply := func(d config.FenceDevice) bool { return w.fences.device(d.Name).power == owner.name }
	switch {
	case slices.ContainsFunc(w.nodes, warns):
		return "the status warns"
	case g.Takeover == "", g.Stranded != "", len(g.Risks) > 0:
		return "the status says that it cannot fail over"
	case slices.ContainsFunc(owner.activeConfig().Devices(owner.name), sharesSupply):
		return "a fence device shares the owner's power supply" // no node can know that
	}
	return ""
}
