// Package config defines the values of a cluster's configuration: nodes, groups, resources, checks,
// directors, fence devices and alerts.
//
// The rest of Haven works from a [Cluster] and reads no configuration file itself. A Cluster is
// plain data: the cluster's log stores it as JSON, and two nodes that read the same file get equal
// values. It is safe for concurrent reads.
//
// Package haventoml reads, validates, formats and edits haven.toml. The cluster's core does not import it,
// so a new validation rule cannot change a decision of a running cluster.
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

	Port     int  `json:"port"`     // UDP, and TCP for joining; 694 by default
	Realtime bool `json:"realtime"` // run with raised priority and locked memory, where allowed

	TwoNode   TwoNode   `json:"two_node"`
	BootAlone BootAlone `json:"boot_alone"`
	NoQuorum  NoQuorum  `json:"no_quorum"`

	FailbackDelay time.Duration `json:"failback_delay"` // how long a preferred node must be online before a group fails back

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

// TwoNode sets what one of two voters does when the other is lost.
type TwoNode string

const (
	// Takeover continues alone after deadtime, as Heartbeat and keepalived do.
	Takeover TwoNode = "takeover"
	// TwoNodeFence continues alone after the other has been fenced.
	TwoNodeFence TwoNode = "fence"
	// StopAlone lets neither node continue alone.
	StopAlone TwoNode = "stop"
)

// BootAlone sets what one of two voters does if it boots and never hears the other.
type BootAlone string

const (
	// BootWait waits for the peer: the stored state may be older than the peer's.
	BootWait BootAlone = "wait"
	// BootTakeover takes over after initdead, as Heartbeat does; orders that
	// only the peer has stored can be lost.
	BootTakeover BootAlone = "takeover"
	// BootFence fences the peer after initdead and continues; orders that only the peer has stored can
	// be lost.
	BootFence BootAlone = "fence"
)

// NoQuorum sets which groups keep running on a node that has lost quorum.
type NoQuorum string

const (
	// QuorumStop stops every group when the node's lease expires.
	QuorumStop NoQuorum = "stop"
	// QuorumFreeze keeps running and monitoring the groups that require fencing, and stops the others.
	// It starts nothing.
	QuorumFreeze NoQuorum = "freeze"
	// QuorumIgnore also keeps the groups that require nothing.
	QuorumIgnore NoQuorum = "ignore"
)

// Node is a machine of the cluster.
type Node struct {
	Name      string   `json:"name"`      // as in uname -n
	Addresses []string `json:"addresses"` // one IP address per link, the same number for every node; a witness may be on fewer
	Witness   bool     `json:"witness,omitempty"`
	Votes     int      `json:"votes"` // 1, or 0 for a node that follows without voting
	// Port is where the others reach this node, on every link; 0: the cluster's port.
	Port int `json:"port,omitempty"`
	// NAT means that its address is a router's. The others follow when address or port change.
	NAT bool `json:"nat,omitempty"`
}

// Requires is the condition for starting a group elsewhere when its owner is silent.
type Requires string

const (
	// RequiresNothing fails over after deadtime. In a partition the group may run twice until the
	// previous owner's lease expires.
	RequiresNothing Requires = "nothing"
	// RequiresQuorum waits until the silent owner's lease has certainly expired.
	RequiresQuorum Requires = "quorum"
	// RequiresFencing waits until the silent owner has been fenced.
	RequiresFencing Requires = "fencing"
)

// FenceDevice is one [fencing.NAME]: a way to make sure that a node is off.
type FenceDevice struct {
	Name    string   `json:"name"`
	Agent   string   `json:"agent"`   // a fence agent's program such as fence_ipmilan; manual; watchdog
	Targets []string `json:"targets"` // the nodes it can fence
	// Ports maps a target to the device's name for it, such as an outlet number or a virtual machine.
	// The default is the node's name.
	Ports  map[string]string `json:"ports,omitempty"`
	Params map[string]string `json:"params,omitempty"` // sent to the agent as they are
	// Level is 1 to 9. All devices of a target's lowest level must succeed; if one fails, the next
	// level is tried.
	Level int `json:"level"`
	// Action is "reboot" (power off, confirm, power on; the default) or "off".
	Action          string        `json:"action"`
	Timeout         time.Duration `json:"timeout"`          // for one call of the agent; a timeout is a failure
	Retries         int           `json:"retries"`          // further calls after a failed one, per fencing attempt
	MonitorInterval time.Duration `json:"monitor_interval"` // between two checks of the device's health

	Line int `json:"-"` // line number, for messages
}

// The native fence agents.
const (
	// FenceManual waits for an operator's confirmation (`haven node confirm-fenced`).
	FenceManual = "manual"
	// FenceWatchdog waits until the target's watchdog has certainly reset it.
	FenceWatchdog = "watchdog"
)

// WatchdogMode sets whether a node must have a watchdog.
type WatchdogMode string

// The values of mode in [watchdog].
const (
	WatchdogOff       WatchdogMode = "off"
	WatchdogAutomatic WatchdogMode = "automatic" // armed if the node has one
	WatchdogRequired  WatchdogMode = "required"  // a node without one starts no exclusive resource
)

// Watchdog is the device that resets a node whose daemon no longer feeds it.
// The zero value is off.
type Watchdog struct {
	Device  string        `json:"device,omitempty"` // /dev/watchdog
	Mode    WatchdogMode  `json:"mode,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"` // the driver may round it; zero: the driver's default
	// StopTime is how long a node whose lease has expired keeps feeding the watchdog while it stops
	// its groups. Zero: MinStopTime.
	StopTime time.Duration `json:"stop_time,omitempty"`
}

// EffectiveStopTime is StopTime, or its default.
func (w *Watchdog) EffectiveStopTime() time.Duration { return max(w.StopTime, MinStopTime) }

// Enabled reports whether a watchdog is to be armed.
func (w *Watchdog) Enabled() bool { return w.Mode == WatchdogAutomatic || w.Mode == WatchdogRequired }

// Devices returns the fence devices of a target, by level and then in the order of the file.
func (c *Cluster) Devices(target string) []FenceDevice {
	var devices []FenceDevice
	for _, d := range c.Fencing {
		if slices.Contains(d.Targets, target) {
			devices = append(devices, d)
		}
	}
	slices.SortStableFunc(devices, func(a, b FenceDevice) int { return a.Level - b.Level })
	return devices
}

// Group is an ordered list of resources that run together on one node.
type Group struct {
	Name         string     `json:"name"`
	Nodes        []string   `json:"nodes"`     // every node that may run it, most preferred first
	Preferred    int        `json:"preferred"` // how many of Nodes the line names as preferred: 1 or more
	Resources    []Resource `json:"resources"` // in start order
	AutoFailback bool       `json:"auto_failback"`
	Requires     Requires   `json:"requires"`
	SplitBrain   bool       `json:"split_brain,omitempty"` // the operator accepted storage without fencing
	Needs        []Need     `json:"needs,omitempty"`       // checks, in the order of the file
	Hooks        GroupHooks `json:"hooks,omitzero"`
	Apart        []Apart    `json:"apart,omitempty"` // groups that it does not share a node with, as this group names them
	After        []string   `json:"after,omitempty"` // groups that must run, on whatever node, while it does
	Text         string     `json:"text"`            // the line as written, for messages

	// MoveByWeight moves the running group to a node whose failing checks weigh less, also without AutoFailback.
	MoveByWeight bool `json:"move_by_weight,omitempty"`
	// Preference is the penalty for each position that a node is behind the first one in the line. Failing
	// checks move the group only if they weigh more. Zero: any difference in weight overrides the order.
	Preference int `json:"preference,omitempty"`

	// RequiresExplicit is true if the file sets requires. If it does not, DefaultRequires may raise Requires
	// once the agents have identified storage.
	RequiresExplicit bool `json:"-"`
}

// OnFailure is the reaction to a failed resource.
type OnFailure string

// The values of on_failure.
const (
	FailRestart OnFailure = "restart" // restart it and the later ones; move at failure_limit
	FailMove    OnFailure = "move"    // move the group at the first failure
	FailStop    OnFailure = "stop"    // stop the group and leave it stopped
	FailIgnore  OnFailure = "ignore"  // report it only
	FailBlock   OnFailure = "block"   // touch nothing until cleanup
	FailFence   OnFailure = "fence"   // fence the node it failed on
)

// Resource is a service, address or storage that an agent starts, stops and monitors.
//
// A zero timeout means the agent's default. agents.Complete fills in timeouts and traits before
// the configuration is used.
type Resource struct {
	Name   string            `json:"name"`           // unique within its group
	Agent  string            `json:"agent"`          // as written: IPaddr2, systemd:nfs-server, ocf:heartbeat:mysql
	Args   []string          `json:"args,omitempty"` // the words after ::
	Params map[string]string `json:"params,omitempty"`

	StartTimeout    time.Duration `json:"start_timeout,omitempty"`
	StopTimeout     time.Duration `json:"stop_timeout,omitempty"`
	MonitorInterval time.Duration `json:"monitor_interval,omitempty"` // zero after Complete: monitored only on events
	MonitorTimeout  time.Duration `json:"monitor_timeout,omitempty"`

	// Check probes the running service; nil: only its agent monitors it.
	Check *ResourceCheck `json:"check,omitempty"`

	OnFailure      OnFailure     `json:"on_failure"`
	FailureLimit   int           `json:"failure_limit"`   // failures on one node before the group moves
	FailureTimeout time.Duration `json:"failure_timeout"` // failures older than this are forgotten; zero: never

	// Traits of the agent, known once it has been looked up.
	Address   bool `json:"address,omitempty"`   // an IP address with a kernel lifetime
	Exclusive bool `json:"exclusive,omitempty"` // storage: never in two places
	// Replicated is true for storage with a copy on each node (DRBD).
	Replicated bool `json:"replicated,omitempty"`
	// Replication is set for the primary role of a replicated database, which is Replicated too.
	Replication Replication `json:"replication,omitempty"`
	// Claims lists the storage that the resource uses exclusively, such as a file system's device and
	// mount point. Two resources that share a claim are the same storage.
	Claims []string `json:"claims,omitempty"`
	// WithAddress is true if the resource has no effect without the group's addresses, like a director
	// whose virtual addresses are all in the group, or a route that expires with them. DefaultRequires sets it.
	WithAddress bool `json:"with_address,omitempty"`

	Line int `json:"-"` // line number, for messages
}

// Node returns the named node.
func (c *Cluster) Node(name string) (Node, bool) {
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == name })
	if i < 0 {
		return Node{}, false
	}
	return c.Nodes[i], true
}

// Group returns the named group.
func (c *Cluster) Group(name string) (Group, bool) {
	i := slices.IndexFunc(c.Groups, func(g Group) bool { return g.Name == name })
	if i < 0 {
		return Group{}, false
	}
	return c.Groups[i], true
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

// PlainAddress reports whether the resource is an address without a check. Neighbours of this kind in a line
// start and stop together. An address with a check keeps its place, because the check may need earlier resources.
func (r *Resource) PlainAddress() bool { return r.Address && r.Check == nil }

// StopBudget is the longest time that the timeouts allow for an orderly stop of the group.
func (g *Group) StopBudget() time.Duration {
	return g.budget(func(r *Resource) time.Duration { return r.StopTimeout })
}

// StartBudget is the longest time that the timeouts allow for a start of the group.
func (g *Group) StartBudget() time.Duration {
	return g.budget(func(r *Resource) time.Duration { return r.StartTimeout })
}

// budget adds up the resources' timeouts. Adjacent plain addresses start and stop in parallel,
// so only the longest of their timeouts counts.
func (g *Group) budget(timeout func(*Resource) time.Duration) time.Duration {
	var earlier, stage time.Duration
	for i := range g.Resources {
		r := &g.Resources[i]
		if i == 0 || !r.PlainAddress() || !g.Resources[i-1].PlainAddress() {
			earlier += stage
			stage = 0
		}
		stage = max(stage, timeout(r))
	}
	return earlier + stage
}

// AddressesOnly reports whether the group has only addresses and resources that have no effect
// without them. The kernel removes the addresses if the daemon dies.
func (g *Group) AddressesOnly() bool {
	addresses := false
	for _, r := range g.Resources {
		if !r.Address && !r.WithAddress {
			return false
		}
		addresses = addresses || r.Address
	}
	return addresses
}

// fileDigest is like Cluster.Digest, but distinguishes an explicit requires = "nothing" from the default,
// because DefaultRequires treats them differently.
func fileDigest(c *Cluster) string {
	var written []string
	for _, g := range c.Groups {
		if g.RequiresExplicit && g.Requires == RequiresNothing {
			written = append(written, g.Name)
		}
	}
	if len(written) == 0 {
		return c.Digest()
	}
	sum := sha256.Sum256([]byte(c.Digest() + pathSeparator + joinPath(written)))
	return hex.EncodeToString(sum[:8])
}

// Digest identifies the configuration: 16 hex digits of the SHA-256 of its JSON. Nodes compare
// digests before they form a cluster.
func (c *Cluster) Digest() string {
	b, err := json.Marshal(c)
	if err != nil {
		panic("config: a Cluster is always marshallable: " + err.Error())
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}
