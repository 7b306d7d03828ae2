package health

import (
	"fmt"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/placement"
)

func (a *assessment) fencingOf(name string) *api.FencingStatus {
	n, _ := findNode(a.status, name)
	return n.Fencing
}

func (a *assessment) assessFenceDevice(d api.DeviceStatus) {
	if d.State != api.CheckFailed {
		return
	}
	text := fmt.Sprintf("fence device %s (%s) fails", d.Name, d.Agent)
	if d.Reason != "" {
		text += ": " + d.Reason
	}
	a.add(Warn, text+fmt.Sprintf("; %s cannot be fenced with it from %s", strings.Join(d.Targets, ", "), a.status.Node),
		"check the device, the network to it, and its parameters in [fencing."+d.Name+"]")
}

// assessFencing reports a node that has to be fenced.
func (a *assessment) assessFencing(n api.NodeStatus) {
	if n.Fencing == nil {
		return
	}
	text := fencingText(n)
	if n.Fencing.Why != "" {
		text += " (" + n.Fencing.Why + ")"
	}
	if waiting := a.groupsAwaitingFencing(n.Name); len(waiting) > 0 {
		text += "; these groups cannot start until it is off: " + strings.Join(waiting, ", ")
	}
	if n.Fencing.Tries == 0 && n.Fencing.State != api.FencingFailed {
		a.add(Warn, text, "")
		return
	}
	a.add(Crit, text, fmt.Sprintf("if you have made sure that it is off: haven node confirm-fenced %s; otherwise Haven keeps retrying", n.Name))
}

// groupsAwaitingFencing returns the groups that cannot start before a node is off.
func (a *assessment) groupsAwaitingFencing(name string) []string {
	var names []string
	for _, g := range a.status.Groups {
		if !g.ShouldRun() || g.State == api.GroupRunning {
			continue
		}
		waits := slices.ContainsFunc(g.Why, func(w api.Reason) bool {
			return w.Node == name && w.Code == placement.ReasonWaitingFencing
		})
		if waits || g.Owner == name {
			names = append(names, g.Name)
		}
	}
	return names
}
