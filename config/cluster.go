// Package config defines the values of a cluster's configuration: nodes, groups, resources, checks,
// directors, fence devices and alerts.
//
// The rest of Haven works from a [Cluster] and reads no configuration file itself. A Cluster is
// plain data: the cluster's log stores it as JSON, and two nodes that read the same file get equal
// values. It is safe for concurrent reads.
//
// Package haventoml reads, validates, formats and edits haven.toml. The cluster's core does not import haventoml, so a
// new validation rule cannot change a decision of a running cluster.
package config

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"
)

// Cluster is a checked configuration. In JSON, durations are nanoseconds.
type Cluster struct {
	Name    string `json:"name"`
	Profile string `json:"profile"` // normal, fast or classic: supplies the default timings

	Keepalive time.Duration `json:"keepalive"` // time between two heartbeats of the coordinator
	Deadtime  time.Duration `json:"deadtime"`  // silence after which a node counts as lost
	Warntime  time.Duration `json:"warntime"`  // silence that is logged and counted
	Initdead  time.Duration `json:"initdead"`  // deadtime for a node never heard since this daemon started

	Port     int  `json:"port"`               // UDP, and TCP for joining; 694 by default
	Realtime bool `json:"realtime"`           // run with raised priority and locked memory, where allowed
	Rehearse bool `json:"rehearse,omitempty"` // standbys rehearse their groups by themselves

	TwoNode   TwoNode   `json:"two_node,omitempty"`
	BootAlone BootAlone `json:"boot_alone"`

	FailbackDelay time.Duration `json:"failback_delay"` // how long a preferred node must be online before a group fails back

	// StorageTimeout is how long a disk of the owner may complete no I/O before its group fails over. Zero:
	// DefaultStorageTimeout.
	StorageTimeout time.Duration `json:"storage_timeout,omitempty"`

	Fencing    []FenceDevice `json:"fencing,omitempty"`     // in the order of the file
	FenceDelay time.Duration `json:"fence_delay,omitempty"` // unit of the delay before one of two nodes fences the other
	Watchdog   Watchdog      `json:"watchdog,omitzero"`
	Ping       []string      `json:"ping,omitempty"` // IP addresses: a node that reaches none of them takes nothing over

	Nodes  []Node  `json:"nodes"`  // in the order of the file: the order is the rank in elections
	Groups []Group `json:"groups"` // in the order of the file

	Checks    []ServiceCheck `json:"checks,omitempty"` // in the order of the file
	Directors []Director     `json:"ipvs,omitempty"`   // in the order of the file

	Alerts  []Alert `json:"alerts,omitempty"`  // in the order of the file
	Metrics string  `json:"metrics,omitempty"` // listen address for Prometheus, such as :9694; empty: none
	Page    string  `json:"page,omitempty"`    // listen address of the status page, such as :9695; empty: none
	// PageNames are the host names under which the page may be opened, beside those of the nodes.
	PageNames []string `json:"page_names,omitempty"`
}

// Node is a machine of the cluster.
type Node struct {
	Name      string   `json:"name"`      // as in uname -n
	Addresses []string `json:"addresses"` // one IP address per link, the same number for every node; a witness may be on fewer
	Witness   bool     `json:"witness,omitempty"`
	Votes     int      `json:"votes"` // 1, or 0 for a node that follows without voting; not beside two voters
	// Port is where the others reach this node, on every link; 0: the cluster's port.
	Port int `json:"port,omitempty"`
	// NAT means that the node's address is a router's. The other nodes follow when address or port change.
	NAT bool `json:"nat,omitempty"`
}

// Node returns the named node.
func (c *Cluster) Node(name string) (Node, bool) {
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return Node{}, false
	}
	return c.Nodes[i], true
}

// Group returns the named group. For many lookups, use Indexed.
func (c *Cluster) Group(name string) (Group, bool) {
	for i := range c.Groups {
		if c.Groups[i].Name == name {
			return c.Groups[i], true
		}
	}
	return Group{}, false
}

// GroupOf returns the group that has the resource with the given identity.
func (c *Cluster) GroupOf(id ResourceID) (Group, bool) {
	for _, g := range c.Groups {
		for i := range g.Resources {
			if g.Resources[i].IDIn(g.Name) == id {
				return g, true
			}
		}
	}
	return Group{}, false
}

// FindResource finds a resource by GROUP/RESOURCE, or by its name alone if that differs from its
// agent's name or the resource has a check.
func (c *Cluster) FindResource(name string) (group string, r Resource, ok bool) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			matchesAlone := r.Name == name && (r.Agent != name || r.Check != nil)
			if matchesAlone || g.Name+"/"+r.Name == name {
				return g.Name, r, true
			}
		}
	}
	return "", Resource{}, false
}

// Rank returns the node's position in [nodes], counting witnesses last, or -1 if it is not listed.
// Nodes stand for election in this order.
func (c *Cluster) Rank(name string) int {
	rank, witnesses := 0, 0
	for _, n := range c.Nodes {
		if !n.Witness {
			if n.Name == name {
				return rank
			}
			rank++
		}
	}
	for _, n := range c.Nodes {
		if n.Witness {
			if n.Name == name {
				return rank + witnesses
			}
			witnesses++
		}
	}
	return -1
}

// UsesTwoNodeFencing reports whether two voters decide by fencing which of them continues.
func (c *Cluster) UsesTwoNodeFencing() bool { return c.TwoNode == TwoNodeFence && len(c.Voters()) == 2 }

// Voters returns the names of the nodes that vote, witnesses included, in file order.
func (c *Cluster) Voters() []string {
	names := make([]string, 0, 8) // a fixed size can stay on the caller's stack
	for _, n := range c.Nodes {
		if n.Votes > 0 {
			names = append(names, n.Name)
		}
	}
	return names
}

// Digest identifies the configuration: 16 hex digits of the SHA-256 of its JSON. Nodes compare
// digests before they form a cluster. The identities of the resources do not count, because a file has none.
func (c *Cluster) Digest() string {
	b, err := json.Marshal(c.withoutIdentities())
	if err != nil {
		panic("config: a Cluster is always marshallable: " + err.Error())
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// withoutIdentities returns a copy of c in which no resource has an ID.
func (c *Cluster) withoutIdentities() *Cluster {
	plain := *c
	plain.Groups = slices.Clone(c.Groups)
	for i := range plain.Groups {
		resources := slices.Clone(plain.Groups[i].Resources)
		for j := range resources {
			resources[j].ID = ResourceID{}
		}
		plain.Groups[i].Resources = resources
	}
	return &plain
}

// Limits that hold for every configuration.
const (
	MinKeepalive = 10 * time.Millisecond
	MaxVoters    = 7
	MaxLinks     = 3
	MaxDuration  = 365 * 24 * time.Hour
	// MaxDeadtime is above what any network needs, and below a mistyped unit such as "200m" or 200 for "200ms". A
	// longer deadtime could not be undone in time: a shorter one counts only once the leases have expired.
	MaxDeadtime = 3 * time.Minute
	// MaxInitdead allows for the slowest boot. A group may stay down for that long after a power failure.
	MaxInitdead = time.Hour
)

// DefaultPort is 694, ha-cluster in /etc/services.
const DefaultPort = 694

// NonVoters returns those of nodes that have no vote.
func (c *Cluster) NonVoters(nodes []string) []string {
	voters := c.Voters()
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(voters, n) })
}

// IsWitness reports whether the named node is a witness.
func (c *Cluster) IsWitness(name string) bool {
	n, _ := c.Node(name)
	return n.Witness
}
