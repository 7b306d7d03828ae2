// Package heartbeat converts the files of a Linux-HA Heartbeat cluster to a haven.toml, and plans the
// changeover of the running cluster. The parser is in config/heartbeat, because the daemon can
// also run directly from these files.
package heartbeat

import (
	"os"
	"path/filepath"
	"slices"

	"haven/config/heartbeat"
	"haven/convert/changeover"
	"haven/problem"
)

// converter builds the result.
type converter struct{ changeover.Conversion }

// Convert converts ha.cf and haresources of one or more nodes. A node without a source is assumed to have the files
// of the first, which the plan verifies. The error is of type problem.List if the files are readable but invalid.
func Convert(sources []heartbeat.Source, o heartbeat.Options) (*changeover.Conversion, error) {
	source, err := heartbeat.LoadPartial(sources, o)
	if err != nil {
		return nil, err
	}
	c := converter{changeover.Conversion{
		Cluster:     source.Loaded.Cluster,
		Warnings:    source.Loaded.Warnings,
		Unsupported: source.Unsupported.Strings(),
		Interfaces:  source.Interfaces,
		Old:         oldManager(source.Nodes),
	}}
	c.Cluster.Profile = "normal" // the output then states the timing with the names that ha.cf uses
	c.Cluster.Groups = c.combineGroups(source.Nodes)

	if changeover.UsesAgent(&c.Cluster, "ldirectord") {
		c.Warn(problem.Place{}, "Haven replaces ldirectord, and reads its configuration file unchanged",
			"run haven convert ldirectord FILE to list the differences")
	}
	for _, s := range sources {
		for _, f := range otherFiles {
			path := filepath.Join(s.Dir, f.name)
			if _, err := os.Stat(path); err == nil {
				c.Omit(problem.Place{File: path}, f.what, f.fix)
			}
		}
	}
	c.Plan = buildPlan(source, &c.Cluster)
	return &c.Conversion, nil
}

// oldManager tells the preflight what has been converted.
func oldManager(files []heartbeat.NodeFiles) changeover.OldManager {
	old := changeover.OldManager{Name: changeover.Heartbeat}
	for i, f := range files {
		node := f.Node
		if i == 0 {
			node = "" // all that have no files of their own
		}
		old.Files = append(old.Files,
			changeover.File{Node: node, Path: "/etc/ha.d/ha.cf", Content: f.HaCF},
			changeover.File{Node: node, Path: resourcesFile, Content: f.Haresources})
		for _, r := range f.Respawns {
			if !slices.Contains(old.Scripts, r.Command[0]) {
				old.Scripts = append(old.Scripts, r.Command[0])
			}
		}
	}
	return old
}

// otherFiles are the files beside ha.cf that change what Heartbeat does.
var otherFiles = []struct{ name, what, fix string }{
	{"nodeinfo", "with a haven.toml, Haven does not read this file: a node's name is its host name", "use the host name in [nodes], or run havend --node NAME"},
	{"resource.d/startstop", "Haven does not run this script", "use ExecStartPre= and ExecStopPost= in a drop-in of havend.service"},
	{"rc.d/local_giveip", "Haven does not run this script", "run it as the group's stop hook, with hooks = { stop = … }"},
	{"rc.d/local_takeip", "Haven does not run this script", "run it as the group's start hook, with hooks = { start = … }"},
}
