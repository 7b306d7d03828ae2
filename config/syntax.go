package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"

	"haven/internal/diag"
	"haven/problem"
)

// The built-in agents whose definitions are part of the syntax of a configuration. This package reads them itself, and
// from their text alone, because all programs must read a file alike, also on a witness that has nothing installed.
const (
	AnswerAgent     = "answer"
	DatabaseAgent   = "primary"
	DummyAgent      = "Dummy" // the line of a group that consists only of hooks
	ExecAgent       = "exec"
	FilesystemAgent = "Filesystem"
	LdirectordAgent = "ldirectord"
	RealServerAgent = "realserver"
	SyncAgent       = "LVSSyncDaemonSwap"

	RouteAgent = "route"
	// SourceAgent makes an address the source of the node's own connections. OCFSourceAgent is the same agent.
	SourceAgent    = "IPsrcaddr"
	OCFSourceAgent = "ocf:heartbeat:IPsrcaddr"

	// ExportWord begins each NFS export in a group's line, and names the one resource that serves them all.
	ExportWord = "nfs"
	// NFSAgent is the agent of that resource. It has a prefix because a bare nfs is an init script or a unit, as in many
	// haresources files.
	NFSAgent = "native:" + ExportWord
)

// SplitArgs divides arguments at each "::". Empty ones are dropped, as in Heartbeat.
func SplitArgs(text string) (args []string) {
	for arg := range strings.SplitSeq(text, "::") {
		if arg != "" {
			args = append(args, arg)
		}
	}
	return args
}

// splitAgentArgs divides what follows "AGENT::" in a word. An IPv6 address stays whole where the agent expects one.
func splitAgentArgs(agent, text string) []string {
	switch agent {
	case RouteAgent:
		return splitRoute(text)
	case SourceAgent, OCFSourceAgent:
		return splitSource(text)
	}
	if _, ok := parseAddress(text); ok && IsAddressAgent(agent) {
		return []string{text}
	}
	return SplitArgs(text)
}

// CheckTable returns the errors in a [resources.NAME] that are specific to its agent. at locates a key of that table.
func (r *Resource) CheckTable(at Locate) problem.List {
	switch r.Agent {
	case ExecAgent:
		return checkExecTable(r, at)
	case ExportWord:
		return checkExportTable(r, at)
	}
	return nil
}

// checkExecTable finds a check that was put among the parameters.
func checkExecTable(r *Resource, at Locate) problem.List {
	if _, ok := r.Params["check"]; !ok {
		return nil
	}
	return problem.List{{
		Place:    at("params", "check"),
		Headline: "check is not a parameter of exec, but a key of " + r.Table(),
		Fix: fmt.Sprintf(`move it out of params; use check = { type = "exec", command = ["/bin/sh", "-c", "COMMAND"], user = %q }, `+
			`or use check = { type = "http", path = "/" }`, cmp.Or(r.Params["user"], "root")),
	}}
}

// Description is what validation and haven doctor know about a resource without running its agent.
type Description struct {
	MountPoint string       // the clean directory on which the resource mounts a file system
	Command    string       // the operator's command line that the resource runs
	Ports      []int        // the ports that the definition tells the resource to listen on
	Unit       string       // the systemd unit that the resource manages, if the definition names one
	Files      []string     // the files and directories of its settings, which all nodes should have alike
	Loopback   []netip.Addr // the addresses that the resource puts on lo of the nodes where the group does not run
	// Database is true for the primary role of a replicated database. It is known before Resource.Replication.
	Database bool
	// SyncsConnections is true if the resource synchronises the connections of all directors, as their key sync does.
	SyncsConnections bool
	// Inert is true if the resource serves no client, and changes nothing on its node.
	Inert bool
}

// Describe returns what the resource's definition means for the rest of the configuration. It ignores mistakes in the
// definition, which the agent reports.
func (r *Resource) Describe() Description {
	if r.baseAgent() == FilesystemAgent { // the OCF agent has the same parameters
		return Description{MountPoint: r.mountDirectory()}
	}
	switch r.Agent {
	case AnswerAgent:
		if port, err := AnswerPort(*r); err == nil {
			return Description{Ports: []int{port}}
		}
	case DatabaseAgent:
		unit := r.Params["unit"]
		if unit == "" && len(r.Args) > 0 {
			unit = r.Args[0]
		}
		return Description{Database: true, Unit: unit}
	case DummyAgent:
		return Description{Inert: true}
	case ExecAgent:
		return Description{Command: cmp.Or(r.Params["command"], strings.Join(r.Args, " "))}
	case NFSAgent, ExportWord:
		return Description{Files: []string{"/etc/nfs.conf", "/etc/nfs.conf.d"}}
	case RealServerAgent:
		addresses, _ := LoopbackAddresses(*r)
		return Description{Loopback: addresses}
	case SyncAgent:
		return Description{SyncsConnections: true}
	}
	return Description{}
}

// mountDirectory returns the clean directory of a resource of FilesystemAgent, or "" if it names none.
func (r *Resource) mountDirectory() string {
	if dir, ok := r.Param("directory"); ok {
		return filepath.Clean(dir)
	}
	if len(r.Args) > 1 {
		return filepath.Clean(r.Args[1])
	}
	return ""
}

// AnswerPort returns the port of a resource of AnswerAgent.
func AnswerPort(r Resource) (int, error) {
	text := r.Params["port"]
	if len(r.Args) == 1 && text == "" {
		text = r.Args[0]
	} else if len(r.Args) > 0 || len(r.Params) != 1 {
		return 0, diag.Errorf("answer takes one argument, the port: answer::61000")
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, diag.Errorf("answer: port %q: expected a number from 1 to 65535", text)
	}
	return int(port), nil
}

// relation is how a resource depends on the others of its group. The fields are those of Resource.
type relation struct {
	withAddress bool
	implied     string
}

// Relate sets WithAddress and Implied of all resources. Their Address trait must already be set. It is idempotent.
func (c *Cluster) Relate() {
	indexed := c.Indexed()
	for i := range c.Groups {
		g := &c.Groups[i]
		addresses := map[netip.Addr]bool{}
		for _, a := range g.Addresses() {
			addresses[a] = true
		}
		for j := range g.Resources {
			r := &g.Resources[j]
			var tie relation
			switch r.Agent {
			case RouteAgent, SourceAgent, OCFSourceAgent:
				tie = g.routeRelation(j)
			case LdirectordAgent, RealServerAgent, SyncAgent:
				// They have no effect without the group's addresses. That the virtual addresses of an ldirectord.cf are
				// among those is an assumption, because each node knows only its own copy of the file.
				tie.withAddress = len(addresses) > 0
			default:
				tie.withAddress = indexed.directsOnlyAddresses(addresses, r)
			}
			r.WithAddress = tie.withAddress
			r.Implied = tie.implied
		}
	}
}
