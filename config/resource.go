package config

import (
	"path/filepath"
	"strings"
	"time"

	"haven/internal/tomltext"
)

// OnFailure is the reaction to a failed resource.
type OnFailure string

// The values of on_failure.
const (
	FailRestart OnFailure = "restart" // restart the resource and the later ones; move at failure_limit
	FailMove    OnFailure = "move"    // move the group at the first failure
	FailStop    OnFailure = "stop"    // stop the group and leave it stopped
	FailIgnore  OnFailure = "ignore"  // only report the failure
	FailBlock   OnFailure = "block"   // touch nothing until cleanup
	FailFence   OnFailure = "fence"   // fence the node where the resource has failed
)

// Resource is a service, address or storage that an agent starts, stops and monitors.
//
// A zero timeout means the agent's default. agents.Complete fills in timeouts and traits before
// the configuration is used.
type Resource struct {
	Name   string            `json:"name"`           // unique within its group
	Agent  string            `json:"agent"`          // as written: IPaddr2, systemd:nginx, ocf:heartbeat:mysql
	Args   []string          `json:"args,omitempty"` // the words after ::
	Params map[string]string `json:"params,omitempty"`
	// ID is set by the cluster, and never by a file, when the identity of the resource is not its present group and
	// name. Read the identity with IDIn.
	ID ResourceID `json:"id,omitzero"`
	// Items are the words of a resource that has several in its line; see Exports. Unlike Args and Params, they
	// change without a restart: the next monitor puts them into force.
	Items []string `json:"items,omitempty"`

	StartTimeout    time.Duration `json:"start_timeout,omitempty"`
	StopTimeout     time.Duration `json:"stop_timeout,omitempty"`
	MonitorInterval time.Duration `json:"monitor_interval,omitempty"` // zero after Complete: monitored only on events
	MonitorTimeout  time.Duration `json:"monitor_timeout,omitempty"`
	// OwnStartTimeout and OwnStopTimeout are true if the file does not set that timeout, and the resource may be a
	// systemd unit. A unit's own timeout then applies. StartTimeout or StopTimeout still has the default, which limits
	// the rest of the operation, such as the wait for the check, or the whole operation if the resource is a script.
	OwnStartTimeout bool `json:"own_start_timeout,omitempty"`
	OwnStopTimeout  bool `json:"own_stop_timeout,omitempty"`

	// Everywhere means that the resource is a systemd unit that runs on all nodes of its groups. A Cluster has such a
	// resource only as a ServiceCheck; see Group.Everywhere.
	Everywhere bool `json:"-"`

	// Check probes the running service; nil: only the agent monitors the service.
	Check *ResourceCheck `json:"check,omitempty"`

	OnFailure      OnFailure     `json:"on_failure"`
	FailureLimit   int           `json:"failure_limit"`   // failures on one node before the group moves
	FailureTimeout time.Duration `json:"failure_timeout"` // failures older than this are forgotten; zero: never

	// Traits of the agent, known once it has been looked up.
	Address   bool `json:"address,omitempty"`   // an IP address with a kernel lifetime
	Exclusive bool `json:"exclusive,omitempty"` // storage: never in two places
	// SelfFencing is true for storage whose start on another node can keep the old owner from writing.
	SelfFencing bool `json:"self_fencing,omitempty"`
	// Replicated is true for storage with a copy on each node (DRBD).
	Replicated bool `json:"replicated,omitempty"`
	// Replication is set for the primary role of a replicated database, which is Replicated too.
	Replication Replication `json:"replication,omitempty"`
	// Claims lists the storage that the resource uses exclusively, such as a file system's device and
	// mount point. Two resources that share a claim are the same storage.
	Claims []string `json:"claims,omitempty"`
	// Provides is what the resource may create for the later resources of its group.
	Provides Provision `json:"provides,omitempty"`
	// FaultsFollow is true if moving the group does not help a degraded resource.
	FaultsFollow bool `json:"faults_follow,omitempty"`
	// Details is the command that explains the resource when it is degraded, if there is one.
	Details string `json:"details,omitempty"`
	// WithAddress is true if the resource has no effect without the group's addresses, like a director whose virtual
	// addresses are all in the group, or a route that expires with them. consistency.DefaultRequires sets this field.
	WithAddress bool `json:"with_address,omitempty"`
	// Implied is what the resource takes from earlier ones, such as a route's source address. A change restarts the
	// resource.
	Implied string `json:"implied,omitempty"`

	Line int `json:"-"` // line number, for messages
}

// ResourceID is the identity of a resource: the group and the name under which it was first configured. A resource
// keeps its identity when its group is renamed, merged or split. Whatever a node or an agent remembers about a running
// resource, such as a state file or the instance name of an OCF agent, is therefore named after the ResourceID.
// No two resources of one configuration have the same.
type ResourceID struct {
	Group string `json:"group"`
	Name  string `json:"name"`
}

// IDIn returns the identity of the resource, which is a member of the named group.
func (r *Resource) IDIn(group string) ResourceID {
	if r.ID != (ResourceID{}) {
		return r.ID
	}
	return ResourceID{Group: group, Name: r.Name}
}

// Provision is what a resource may create when it starts. Until then, its absence is not a problem for the later
// resources of the group.
type Provision string

// What a resource may provide.
const (
	ProvidesAnything   Provision = "" // files, devices and network interfaces, as a script may
	ProvidesNothing    Provision = "nothing"
	ProvidesMount      Provision = "mount"      // the files below the directories in its definition
	ProvidesInterfaces Provision = "interfaces" // network interfaces, but no files or devices
)

// PlainAddress reports whether the resource is an address without a check. Neighbours of this kind in a line
// start and stop together. An address with a check keeps its place, because the check may need earlier resources.
func (r *Resource) PlainAddress() bool { return r.Address && r.Check == nil }

// Defaults of a resource.
const (
	DefaultFailureLimit   = 3
	DefaultFailureTimeout = 10 * time.Minute
	// DefaultScriptStartTimeout applies to scripts and systemd units.
	DefaultScriptStartTimeout = time.Minute
)

// baseAgent returns the name of the agent without its scheme and provider.
func (r *Resource) baseAgent() string { return r.Agent[strings.LastIndexByte(r.Agent, ':')+1:] }

// Table returns the header of the resource's table in a haven.toml, for messages.
func (r *Resource) Table() string { return "[resources." + tomltext.QuoteKey(r.Name) + "]" }

// MountPoint returns the directory on which the resource mounts a file system, also as a mount unit; otherwise "".
func (r *Resource) MountPoint() string {
	if unit, ok := strings.CutSuffix(r.baseAgent(), ".mount"); ok { // systemd-escape(1)
		return filepath.Clean("/" + strings.NewReplacer("-", "/", `\x2d`, "-").Replace(unit))
	}
	return r.Describe().MountPoint
}

// Param returns a parameter, or the value of an argument key=value.
func (r *Resource) Param(key string) (string, bool) {
	if v, ok := r.Params[key]; ok {
		return v, true
	}
	for _, arg := range r.Args {
		if v, ok := strings.CutPrefix(arg, key+"="); ok {
			return v, true
		}
	}
	return "", false
}

// ResourceCheck is the check of a resource: it tests that the resource serves, on the node where the resource runs. The
// check has the types and keys of a ServiceCheck.
type ResourceCheck struct {
	HealthCheck
	// Subject is the unit, process and so on that one of NodeCheckTypes checks; otherwise empty.
	Subject string `json:"subject,omitempty"`
}
