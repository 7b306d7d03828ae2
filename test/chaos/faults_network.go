package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

func (d generator) networkFaults(target func(*harness) string, hold time.Duration) []weightedFault {
	all := d.c.members()
	return []weightedFault{
		{6, func() action {
			return d.cutPaths("cut off", hold, func(r *harness) ([]path, string) {
				n := target(r)
				return r.net.between([]string{n}, without(all, n)), n + " is cut off from the other nodes"
			})
		}},
		{4, func() action { return d.unplugNode("unplugged", hold, target, -1) }},
		{2, func() action { return d.unplugNode("one link unplugged", hold, target, d.IntN(d.c.links)) }},
		{3, func() action {
			some := slices.DeleteFunc(slices.Clone(all), func(string) bool { return d.IntN(2) == 0 })
			if len(some) == 0 {
				some = all[:1]
			}
			others := slices.DeleteFunc(slices.Clone(all), func(n string) bool { return slices.Contains(some, n) })
			return d.cutPaths("split", hold, func(r *harness) ([]path, string) {
				text := fmt.Sprintf("the network splits into {%s} and {%s}",
					strings.Join(some, " "), strings.Join(others, " "))
				return r.net.between(some, others), text
			})
		}},
		{3, func() action {
			a := d.pick(all)
			b := d.pick(without(all, a))
			return d.cutPaths("one way cut", hold, func(r *harness) ([]path, string) {
				return r.net.oneWay(a, b), "the path from " + a + " to " + b + " is cut"
			})
		}},
		{3, func() action {
			a := d.pick(all)
			b := d.pick(without(all, a))
			return d.cutPaths("path cut", hold, func(r *harness) ([]path, string) {
				return r.net.between([]string{a}, []string{b}), a + " and " + b + " do not reach each other"
			})
		}},
		{2, func() action {
			return d.cutPaths("deaf", hold, func(r *harness) (paths []path, _ string) {
				n := target(r)
				for _, o := range without(all, n) {
					paths = append(paths, r.net.oneWay(o, n)...)
				}
				return paths, n + " cannot receive"
			})
		}},
		{2, func() action {
			return d.cutPaths("mute", hold, func(r *harness) (paths []path, _ string) {
				n := target(r)
				for _, o := range without(all, n) {
					paths = append(paths, r.net.oneWay(n, o)...)
				}
				return paths, n + " cannot send"
			})
		}},
		{2, func() action {
			link := d.IntN(d.c.links)
			return d.cutPaths("link down", hold, func(r *harness) (paths []path, _ string) {
				for _, p := range r.net.between(all, all) {
					if p.link == link {
						paths = append(paths, p)
					}
				}
				return paths, fmt.Sprintf("link %d is down for all", link)
			})
		}},
		{2, func() action { return d.flapNetwork(target) }},
		{3, func() action { return d.restartNetwork(hold, target) }},
	}
}

// cutPaths cuts paths for the duration hold. what returns the paths and their description when the fault begins.
func (d generator) cutPaths(kind string, hold time.Duration, what func(*harness) ([]path, string)) action {
	return action{kind: kind, play: func(r *harness, logf logFunc) error {
		paths, text := what(r)
		logf("%s for %v", text, hold)
		if err := r.net.cut(paths...); err != nil {
			return err
		}
		time.Sleep(hold)
		return r.net.restore(paths...)
	}}
}

// unplugNode unplugs one link of a node, or all if link is -1.
func (d generator) unplugNode(kind string, hold time.Duration, target func(*harness) string, link int) action {
	return action{kind: kind, play: func(r *harness, logf logFunc) error {
		n := target(r)
		ports := r.net.portsOf(n)
		if link >= 0 {
			ports = ports[link : link+1]
			logf("%s is unplugged from link %d for %v", n, link, hold)
		} else {
			logf("%s is unplugged for %v", n, hold)
		}
		if err := r.net.unplug(ports...); err != nil {
			return err
		}
		time.Sleep(hold)
		return r.net.plug(ports...)
	}}
}

// restartNetwork takes the addresses of one node away, or those of all at
// once. It is unreachable meanwhile, as if it were unplugged.
func (d generator) restartNetwork(hold time.Duration, target func(*harness) string) action {
	everywhere := d.IntN(3) == 0
	return action{kind: "network restarted", play: func(r *harness, logf logFunc) error {
		nodes := []string{target(r)}
		if everywhere {
			nodes = r.members()
		}
		logf("the network of %s is restarted and takes %v", strings.Join(nodes, ", "), hold)
		var ports []port
		for _, n := range nodes {
			ports = append(ports, r.net.portsOf(n)...)
		}
		if err := r.net.unplug(ports...); err != nil {
			return err
		}
		for _, p := range ports {
			if err := r.lab.Node(p.node).StopNetwork(p.link); err != nil {
				return err
			}
		}
		time.Sleep(hold)
		for _, p := range ports {
			if err := r.lab.Node(p.node).StartNetwork(p.link); err != nil {
				return err
			}
		}
		for _, n := range nodes {
			if err := r.reapplyCuts(n); err != nil {
				return err
			}
		}
		return r.net.plug(ports...)
	}}
}

// flapNetwork repeatedly isolates and reconnects a node.
func (d generator) flapNetwork(target func(*harness) string) action {
	var times []time.Duration
	for range 2 * (2 + d.IntN(4)) {
		times = append(times, d.duration(0.1, 1.3))
	}
	return action{kind: "flapping", play: func(r *harness, logf logFunc) error {
		n := target(r)
		logf("%s is cut off and joined again: %v", n, times)
		paths := r.net.between([]string{n}, without(r.members(), n))
		for i, t := range times {
			change := r.net.cut
			if i%2 == 1 {
				change = r.net.restore
			}
			if err := change(paths...); err != nil {
				return err
			}
			time.Sleep(t)
		}
		return nil
	}}
}
