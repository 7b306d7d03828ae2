package main

import (
	"slices"
	"strings"

	"haven/test/core/simulation"
)

// A machine with an old cluster state acts on that state if it boots while it cannot reach the cluster. The manual warns
// of that for a node that was restored, cloned, confirmed as fenced, or passed over by a forced move. So the administrator
// boots such a machine only beside a healthy cluster. Nobody knows when a script is drawn whether the cluster will be.

// putBack restores a node while all other members are online, or leaves that out. The node is away for a duration.
func (p *player) putBack(node, what, away string) {
	if !p.calmDown() {
		return
	}
	p.noteRestore()
	if !p.restoredInMaintenance {
		p.repair() // a replica may need a new copy
	}
	// A younger backup could escape notice. Resyncs end meanwhile, so the node does not have the only complete copy.
	p.do("run 70s")
	switch what {
	case "memory":
		p.do("revert " + node)
	case "state":
		p.do("leave " + node)
		p.await(patience, func() bool { return !p.machine(node).Answers })
		p.do("restore " + node)
		p.do("run " + away)
		p.do("restart " + node)
	case "blackout":
		p.restoreInBlackout(node, away)
	default:
		p.do("crash " + node)
		p.do("restore " + node + " machine")
		if what == "emptied" {
			p.do("replace " + node)
		}
		p.do("run " + away)
		p.do("boot " + node)
	}
	p.awaitReturn(node)
}

// noteRestore is called before a restore. In maintenance mode Haven repairs no replica, and a restore may be meant to undo
// writes. So no copy may be known to be the right one afterwards, and the administrator has to choose one with --force.
func (p *player) noteRestore() {
	p.hasRestored = true
	endsMaintenance := func(line string) bool { return slices.Contains(strings.Fields(line), "ready") }
	if slices.ContainsFunc(p.overrides(), endsMaintenance) {
		p.restoredInMaintenance = true
	}
}

// restoreInBlackout restores a machine while all are off. That machine and the last other one boot first.
func (p *player) restoreInBlackout(node, away string) {
	var others []string
	for _, m := range p.world.Machines() {
		p.do("crash " + m.Name)
		if m.Name != node {
			others = append(others, m.Name)
		}
	}
	p.do("restore " + node + " machine")
	p.do("boot " + node + " " + others[len(others)-1])
	p.do("run " + away)
	p.do("boot " + strings.Join(others[:len(others)-1], " "))
}

// bootClone boots the clone of a node beside a healthy cluster, where it takes over the address of the original.
func (p *player) bootClone(node string) {
	if slices.ContainsFunc(p.world.Machines(), func(m simulation.Machine) bool {
		return m.Name != node && !m.Clone && !(m.Undisturbed && p.isOnline(m.Name))
	}) {
		return
	}
	p.do("boot " + node + "-twin")
	p.do("arp " + node + "-twin")
}

// removeClones switches off all clones.
func (p *player) removeClones() {
	for _, m := range p.world.Machines() {
		if m.Clone {
			p.do("crash " + m.Name)
		}
	}
}

// confirm confirms that a node is off, if it is. It then stays off until bringBack.
func (p *player) confirm(node, console string) {
	if !p.machine(node).Powered {
		p.keepOff(node)
		p.do("operator confirm " + node + " " + console)
	}
}

// forceMove moves a group by force. The machines that are off know nothing of that, and stay off until bringBack.
func (p *player) forceMove(console, group, node string) {
	for _, m := range p.world.Machines() {
		if !m.Powered {
			p.keepOff(m.Name)
		}
	}
	p.order("order " + console + " move " + group + " " + node + " force")
}

func (p *player) keepOff(node string) {
	p.do("crash " + node) // so that no fence device switches it on
	if !slices.Contains(p.keptOff, node) {
		p.keptOff = append(p.keptOff, node)
	}
}

// bringBack ends all faults, and boots the machines that were kept off once the others are running.
func (p *player) bringBack() {
	if len(p.keptOff) == 0 {
		return
	}
	for range 2 { // a shutdown or a fence device may still be at work the first time
		p.do("endfaults " + strings.Join(p.keptOff, " "))
		p.do("run 15s")
	}
	returning := p.keptOff
	p.keptOff = nil
	for _, node := range returning {
		p.do("boot " + node)
	}
	for _, node := range returning {
		p.awaitReturn(node)
	}
}

// awaitReturn waits until a node that has booted is a member again, and so has learned what it has missed.
func (p *player) awaitReturn(node string) {
	p.do("run 3s") // until then, the status may not have noticed that it was away
	p.await(patience, func() bool { return p.isOnline(node) })
}
