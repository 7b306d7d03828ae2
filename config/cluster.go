// Package config turns an operator's files into a checked Cluster value.
//
// The value is what the whole program works from: the deciding core, the
// membership layer and the resource layer all read a Cluster, and none of them
// reads a file. A Cluster is plain data: it is stored in the cluster's log as
// JSON and two nodes that read the same file get equal values.
package config

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"
)

// Cluster is one checked configuration. Durations are in Go's nanoseconds.
type Cluster struct {
	Name    string `json:"name"`
	Profile string `json:"profile"` // normal, fast or classic: where unset timings came from

	Keepalive time.Duration `json:"keepalive"` // time between two beats of the coordinator
	Deadtime  time.Duration `json:"deadtime"`  // silence after which a node counts as lost
	Warntime  time.Duration `json:"warntime"`  // silence that is logged and counted
	Initdead  time.Duration `json:"initdead"`  // deadtime for a node never heard since this daemon started

	Port     int  `json:"port"`     // UDP and TCP, 694 by default
	Realtime bool `json:"realtime"` // run before other programs and with locked memory, where allowed

	TwoNode   TwoNode   `json:"two_node"`
	BootAlone BootAlone `json:"boot_alone"`
	NoQuorum  NoQuorum  `json:"no_quorum"`

	FailbackDelay time.Duration `json:"failback_delay"` // how long a preferred node must be in before a group goes back

	Fencing    []FenceDevice `json:"fencing,omitempty"`     // in the order of the file
	FenceDelay time.Duration `json:"fence_delay,omitempty"` // unit of the delay before one of two nodes shoots the other
	Watchdog   Watchdog      `json:"watchdog,omitzero"`
	Ping       []string      `json:"ping,omitempty"` // IP addresses: a node that reaches none of them takes nothing over

	Nodes  []Node  `json:"nodes"`  // in the order of the file: the order is the rank in elections
	Groups []Group `json:"groups"` // in the order of the file

	Checks    []ServiceCheck `json:"checks,omitempty"` // in the order of the file
	Directors []Director     `json:"ipvs,omitempty"`   // in the order of the file

	Alerts  []Alert `json:"alerts,omitempty"`  // in the order of the file
	Metrics string  `json:"metrics,omitempty"` // address that every node listens on for Prometheus, as :9694; empty: none
	Page    string  `json:"page,omitempty"`    // address that every node shows its page for the browser on, as :9695; empty: none
}

// TwoNode says how one of two voters may decide when the other is lost.
type TwoNode string

const (
	// Takeover goes on alone after deadtime, as Heartbeat and keepalived do.
	Takeover TwoNode = "takeover"
	// TwoNodeFence goes on alone after the other has been fenced.
	TwoNodeFence TwoNode = "fence"
	// StopAlone lets nobody go on alone.
	StopAlone TwoNode = "stop"
)

// BootAlone says what a node does that boots and never hears its one peer.
type BootAlone string

const (
	// BootWait waits for the peer: the stored state may be older than the peer's.
	BootWait BootAlone = "wait"
	// BootTakeover takes over after initdead, as Heartbeat does; orders that
	// only the peer has stored can be lost.
	BootTakeover BootAlone = "takeover"
	// BootFence fences the peer after initdead and goes on; orders that only the
	// peer has stored can be lost.
	BootFence BootAlone = "fence"
)

// NoQuorum says what goes on running in a minority after the lapse.
type NoQuorum string

const (
	// QuorumStop stops every group when the node's right to run it has lapsed.
	QuorumStop NoQuorum = "stop"
	// QuorumFreeze keeps groups that require fencing: they run on and are
	// watched, and nothing is newly started. The others stop.
	QuorumFreeze NoQuorum = "freeze"
	// QuorumIgnore keeps groups that require nothing as well.
	QuorumIgnore NoQuorum = "ignore"
)

// Node is a machine of the cluster.
type Node struct {
	Name      string   `json:"name"`      // as in uname -n
	Addresses []string `json:"addresses"` // one IP address per link, the same number for every node; a witness may be on fewer
	Witness   bool     `json:"witness,omitempty"`
	Votes     int      `json:"votes"` // 1, or 0 for a node that follows without voting
}

// Requires is what must be known before a group may start elsewhere.
type Requires string

const (
	// RequiresNothing takes over at deadtime; the overlap in a partition is bounded by the lapse.
	RequiresNothing Requires = "nothing"
	// RequiresQuorum waits until the silent owner has surely lapsed.
	RequiresQuorum Requires = "quorum"
	// RequiresFencing waits until the silent owner has been fenced.
	RequiresFencing Requires = "fencing"
)

// FenceDevice is one [fencing.NAME]: a way to make sure that a node is off.
type FenceDevice struct {
	Name    string   `json:"name"`
	Agent   string   `json:"agent"`   // a fence agent's program such as fence_ipmilan; manual; watchdog
	Targets []string `json:"targets"` // the nodes it can fence
	// Ports are the device's own names of targets that have one there (the
	// number of a socket, the name of a virtual machine). A target without one is
	// called by its own name.
	Ports  map[string]string `json:"ports,omitempty"`
	Params map[string]string `json:"params,omitempty"` // sent to the agent as they are
	// Level from 1 to 9: all devices of a target's lowest level must succeed;
	// where one fails the next level is tried.
	Level int `json:"level"`
	// Action is "reboot" (off, seen to be off, then on again; the default) or "off".
	Action          string        `json:"action"`
	Timeout         time.Duration `json:"timeout"`          // of one call of the agent; past it the call has failed
	Retries         int           `json:"retries"`          // further calls after a failed one, for one shot
	MonitorInterval time.Duration `json:"monitor_interval"` // between two checks of the device's health

	Line int `json:"-"` // where it stands in its file, for messages
}

// The native fence agents.
const (
	// FenceManual waits for an operator's word (`haven node confirm-fenced`).
	FenceManual = "manual"
	// FenceWatchdog waits until the target's watchdog has surely reset it.
	FenceWatchdog = "watchdog"
)

// WatchdogMode says whether a node must have a watchdog.
type WatchdogMode string

const (
	WatchdogOff       WatchdogMode = "off"
	WatchdogAutomatic WatchdogMode = "automatic" // armed where there is one
	WatchdogRequired  WatchdogMode = "required"  // without one nothing exclusive starts there
)

// Watchdog is the device that resets a node whose daemon no longer feeds it.
// The zero value is off.
type Watchdog struct {
	Device  string        `json:"device,omitempty"` // /dev/watchdog
	Mode    WatchdogMode  `json:"mode,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"` // asked of the driver, which may round it; zero: the driver's own
}

// On reports whether a watchdog is to be armed.
func (w *Watchdog) On() bool { return w.Mode == WatchdogAutomatic || w.Mode == WatchdogRequired }

// Devices are the fence devices of a target, by level and then in the order of
// the file.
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

// Group is an ordered list of resources that live on one node together.
type Group struct {
	Name         string     `json:"name"`
	Nodes        []string   `json:"nodes"`     // every node that may run it, most preferred first
	Preferred    int        `json:"preferred"` // how many of Nodes the line names as preferred: 1 or more
	Resources    []Resource `json:"resources"` // in start order
	AutoFailback bool       `json:"auto_failback"`
	Requires     Requires   `json:"requires"`
	SplitBrain   bool       `json:"split_brain,omitempty"` // the operator accepted storage without fencing
	Needs        []Need     `json:"needs,omitempty"`       // checks, in the order of the file
	Text         string     `json:"text"`                  // the line as written, for messages

	// RequiresWritten says that the file has a word for Requires. Where it has
	// none, Settle may choose another value than nothing, once the agents have
	// said what is storage.
	RequiresWritten bool `json:"-"`
}

// OnFailure is what is done about a resource found failed.
type OnFailure string

const (
	FailRestart OnFailure = "restart" // restart it and the later ones; move at failure_limit
	FailMove    OnFailure = "move"    // move the group at the first failure
	FailStop    OnFailure = "stop"    // stop the group and leave it stopped
	FailIgnore  OnFailure = "ignore"  // report it only
	FailBlock   OnFailure = "block"   // touch nothing until cleanup
	FailFence   OnFailure = "fence"   // fence the node it failed on
)

// Resource is one thing that can be started, stopped and monitored.
//
// Timeouts of zero mean the agent's own default; agents.Complete fills them,
// and the traits, in before the configuration is used.
type Resource struct {
	Name   string            `json:"name"`           // unique within its group
	Agent  string            `json:"agent"`          // as written: IPaddr2, systemd:nfs-server, ocf:heartbeat:mysql
	Args   []string          `json:"args,omitempty"` // the words after ::
	Params map[string]string `json:"params,omitempty"`

	StartTimeout    time.Duration `json:"start_timeout,omitempty"`
	StopTimeout     time.Duration `json:"stop_timeout,omitempty"`
	MonitorInterval time.Duration `json:"monitor_interval,omitempty"` // zero after Complete: never monitored
	MonitorTimeout  time.Duration `json:"monitor_timeout,omitempty"`

	OnFailure      OnFailure     `json:"on_failure"`
	FailureLimit   int           `json:"failure_limit"`   // failures on one node before the group moves
	FailureTimeout time.Duration `json:"failure_timeout"` // failures older than this are forgotten; zero: never

	// Traits of the agent, known once it has been looked up.
	Address   bool `json:"address,omitempty"`   // an IP address with a kernel lifetime
	Exclusive bool `json:"exclusive,omitempty"` // storage: never in two places
	// Replicated is storage of which each node has a copy of its own (DRBD).
	Replicated bool `json:"replicated,omitempty"`
	// Claims are what of a node's storage it has for itself: the device and the directory
	// of a file system. Two resources with one in common are the same storage.
	Claims []string `json:"claims,omitempty"`
	// WithAddress says that it does nothing on a node without the group's addresses:
	// a director whose virtual addresses are all in the group. Settle fills it in.
	WithAddress bool `json:"with_address,omitempty"`

	Line int `json:"-"` // where it stands in its file, for messages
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

// Defined finds the resource that a name is, when it is more than its agent's name, or that
// is written as GROUP/RESOURCE.
func (c *Cluster) Defined(name string) (group string, r Resource, ok bool) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Name == name && r.Agent != name || g.Name+"/"+r.Name == name {
				return g.Name, r, true
			}
		}
	}
	return "", Resource{}, false
}

// Rank is the node's place in [nodes], a witness after every other node; -1
// for a node that is not listed. Elections are called in this order.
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

// TwoFence reports whether two voters decide by fencing which of them goes on.
func (c *Cluster) TwoFence() bool { return c.TwoNode == TwoNodeFence && len(c.Voters()) == 2 }

// Voters are the names of the nodes that vote, witnesses included, in file order.
func (c *Cluster) Voters() []string {
	names := make([]string, 0, 8) // a fixed size can stay on the caller's stack
	for _, n := range c.Nodes {
		if n.Votes > 0 {
			names = append(names, n.Name)
		}
	}
	return names
}

// StopBudget is B of docs/design.md: the sum of the stop timeouts of the
// group's resources, which is the longest an orderly stop may take.
func (g *Group) StopBudget() time.Duration {
	var b time.Duration
	for _, r := range g.Resources {
		b += r.StopTimeout
	}
	return b
}

// AddressesOnly reports whether the group is nothing but addresses, which the
// kernel itself takes away from a node whose daemon has died, and what does
// nothing there without them.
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

// fileDigest is Digest, and it knows a requires = "nothing" that was written
// from one that was left out: Settle makes different configurations of them.
func (c *Cluster) fileDigest() string {
	var written []string
	for _, g := range c.Groups {
		if g.RequiresWritten && g.Requires == RequiresNothing {
			written = append(written, g.Name)
		}
	}
	if len(written) == 0 {
		return c.Digest()
	}
	sum := sha256.Sum256([]byte(c.Digest() + pathSeparator + joined(written)))
	return hex.EncodeToString(sum[:8])
}

// Digest names the configuration: equal values, equal digests. Nodes compare
// it before they form a cluster.
func (c *Cluster) Digest() string {
	b, err := json.Marshal(c)
	if err != nil {
		panic("config: a Cluster is always marshallable: " + err.Error())
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}
