package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/config"
)

// issuedRename is a rename, and the file that it makes.
type issuedRename struct {
	api.Rename
	file config.Cluster
}

// rename renames a node. The operator's file changes when the node's daemon has the new name.
func (c *command) rename() error {
	w := c.w
	n, err := c.node()
	if err != nil {
		return err
	}
	rn := &issuedRename{Rename: api.Rename{Old: n.name, New: c.next()}}
	at, err := c.node()
	if err != nil {
		return err
	}
	if !at.awake() || at.daemon.configured != w.file.Digest() {
		return fmt.Errorf("the daemon of %s does not run with the newest file", at.name)
	}
	rn.file = renamed(w.file, rn.Rename)
	w.ops.newest[rn.file.Digest()] = rn.file
	if w.byName[rn.New] == nil {
		w.byName[rn.New] = n
		for _, other := range w.nodes {
			if other != n && other.nonMembers != nil {
				other.nonMembers[rn.New] = true
			}
		}
	}
	if c.next() == "plain" {
		w.offerRename(at, rn.file, nil)
		return nil
	}
	w.ops.rename = rn
	w.rules.fencing.altered = true
	w.offerRename(at, rn.file, &rn.Rename)
	return nil
}

func (w *World) offerRename(at *node, file config.Cluster, rn *api.Rename) {
	digest := file.Digest()
	w.order(at, api.Order{Verb: api.OrderConfig, Config: &file, Digest: digest, Source: sourceOf(digest),
		Base: at.daemon.configured, Force: true, Rename: rn})
}

func renamed(file config.Cluster, rn api.Rename) config.Cluster {
	all := func(names []string) []string {
		names = slices.Clone(names)
		if i := slices.Index(names, rn.Old); i >= 0 {
			names[i] = rn.New
		}
		return names
	}
	file.Nodes = slices.Clone(file.Nodes)
	file.Groups = slices.Clone(file.Groups)
	file.Fencing = slices.Clone(file.Fencing)
	for i := range file.Nodes {
		file.Nodes[i].Name = all([]string{file.Nodes[i].Name})[0]
	}
	for i := range file.Groups {
		file.Groups[i].Nodes = all(file.Groups[i].Nodes)
	}
	for i := range file.Fencing {
		file.Fencing[i].Targets = all(file.Fencing[i].Targets)
	}
	return file
}

// takeName gives the machine the name under which its daemon starts. A heal can take a rename back.
func (n *node) takeName(name string) {
	w := n.w
	if name == n.name {
		return
	}
	w.tracef("%s is called %s", n.name, name)
	w.file = renamed(w.file, api.Rename{Old: n.name, New: name})
	for _, m := range w.file.Nodes {
		if m.Witness {
			w.byName[m.Name].file = w.file // see followConfiguration
		}
	}
	for _, g := range w.file.Groups {
		w.rules.group(g.Name).def = g
	}
	for lineage, by := range w.rules.echoedBy {
		if by == n.name {
			w.rules.echoedBy[lineage] = name
		}
	}
	for _, g := range w.rules.groups {
		if at, failed := g.failedAt[n.name]; failed {
			g.failedAt[name] = at
		}
	}
	n.firstName = cmp.Or(n.firstName, n.name)
	n.name = name
}

// finishRename repeats a rename that was cancelled.
func (w *World) finishRename() {
	rn, at := w.ops.rename, w.member()
	if rn != nil && at != nil && w.violation == nil && w.byName[rn.New].name != rn.New && at.daemon.configured == w.file.Digest() {
		w.offerRename(at, rn.file, &rn.Rename)
		_ = w.awaitRest(w.settleTime())
	}
}

// renames has a node renamed at the end of a run, with a fault at any point of the change.
func (d *draw) renames(seed uint64) {
	d.r = newRandom(seed, 42)
	if d.chance(0.7) || d.ended() {
		return
	}
	at := d.afterFaults()
	n := pick(d, d.nodes...)
	d.do(at, "rename %s new-%s %s", n, n, pick(d, d.nodes...))
	at += time.Duration(d.r.Int64N(int64(pick(d, 20*time.Millisecond, 100*time.Millisecond, 3*d.k))))
	d.do(at, "%s %s", pick(d, "crash", "kill", "cut", "pause"), pick(d, n, pick(d, d.nodes...)))
	d.s.Length = at + pick(d, d.k, d.lasts())
}
