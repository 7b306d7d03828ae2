package simulation

import (
	"fmt"
	"slices"

	"haven/cluster/api"
)

// clone copies a node's machine with its disk. The copy is called NODE-twin in scripts, and is off.
// It has the original's name, address and place in the network.
func (c *command) clone() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	if n.twin != nil || n.original != nil {
		return fmt.Errorf("%s has a twin already", n.name)
	}
	n.twin = &node{
		w:         n.w,
		id:        n.id,
		name:      n.name + "-twin",
		original:  n,
		witness:   n.witness,
		file:      n.file,
		disk:      disk{stored: n.readStore()},
		byKey:     map[string]*resource{},
		faults:    map[string]*resourceFaults{},
		failing:   map[string]bool{},
		exactCopy: c.next() == "exact",
	}
	n.w.byName[n.twin.name] = n.twin
	return nil
}

// arp gives the packets for a shared address to one of its two machines.
func (c *command) arp() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	c.w.rules.recordDisturbance()
	c.w.byName[n.nodeName()].twinHasAddress = n.original != nil
	return nil
}

// nodeName is the machine's name in the cluster.
func (n *node) nodeName() string {
	if n.original != nil {
		return n.original.name
	}
	return n.name
}

// hardware is the machine's UUID.
func (n *node) hardware() string {
	if n.exactCopy {
		return n.nodeName()
	}
	return n.name
}

// receiver returns the machine that gets the packets for a node.
func (n *node) receiver() *node {
	if n == nil || n.twin == nil {
		return n
	}
	if n.twin.powered && (n.twinHasAddress || !n.powered) {
		return n.twin
	}
	return n
}

// machines returns the nodes and their twins.
func (w *World) machines() []*node {
	all := slices.Clip(w.nodes)
	for _, n := range w.nodes {
		if n.twin != nil {
			all = append(all, n.twin)
		}
	}
	return all
}

// mayBeReplaced reports whether an operator has given the machine's name to another one.
func (n *node) mayBeReplaced() bool {
	return slices.ContainsFunc(n.w.ops.requests, func(req *issuedRequest) bool {
		return req.request.Verb == api.RequestReplace && req.request.Node == n.nodeName() && req.at > n.disk.lostAt
	})
}
