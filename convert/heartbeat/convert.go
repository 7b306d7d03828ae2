// Package heartbeat converts the files of a Linux-HA Heartbeat cluster to a haven.toml, and plans the
// changeover of the running cluster. The parser is in haven/config/heartbeat, because the daemon can
// also run directly from these files.
package heartbeat

import (
	"os"
	"path/filepath"
	"slices"

	"haven/config"
	"haven/config/heartbeat"
	"haven/convert/changeover"
	"haven/internal/phrase"
)

// Convert converts ha.cf and haresources in dir. The error is of type config.Problems if the files
// are readable but invalid.
func Convert(dir string, o heartbeat.Options) (*changeover.Conversion, error) {
	source, err := heartbeat.LoadPartial(dir, o)
	if err != nil {
		return nil, err
	}
	hacf := config.Place{File: source.Loaded.Source.Files[0]}
	haresources := config.Place{File: source.Loaded.Source.Files[1]}

	result := &changeover.Conversion{Cluster: source.Loaded.Cluster, Warnings: source.Loaded.Warnings}
	warn := func(p config.Place, what, fix string) {
		result.Warnings = append(result.Warnings, config.Problem{Place: p, What: what, Fix: fix})
	}
	if len(source.Ignored) > 0 {
		warn(hacf, "not needed, and without effect on where and when services run: "+phrase.And(source.Ignored), "")
	}
	if names := changeover.GroupNames(&result.Cluster, hasService); names != "" {
		warn(haresources, "unlike Heartbeat, Haven monitors the resources of "+names+
			": it restarts a failed resource, and moves the group after the third failure", "")
	}
	if changeover.UsesAgent(&result.Cluster, "ldirectord") {
		warn(haresources, "Haven reads ldirectord's file and replaces it: ldirectord no longer runs",
			"run haven convert ldirectord FILE to list the differences")
	}

	unsupported := source.Unsupported
	for _, f := range otherFiles {
		path := filepath.Join(dir, f.name)
		if _, err := os.Stat(path); err == nil {
			unsupported = append(unsupported, config.Problem{Place: config.Place{File: path}, What: f.what, Fix: f.fix})
		}
	}
	result.Unsupported = unsupported.Strings()
	result.Plan = buildPlan(source, &result.Cluster)
	return result, nil
}

// otherFiles are the files beside ha.cf that change what Heartbeat does.
var otherFiles = []struct{ name, what, fix string }{
	{"nodeinfo", "with a haven.toml, the node name is the host name", "use that name in [nodes], or run havend --node NAME"},
	{"resource.d/startstop", "Haven does not run it", "use ExecStartPre= and ExecStopPost= in a drop-in of havend.service"},
	{"rc.d/local_giveip", "Haven does not run it", "use hooks = { stop = … } of the group"},
	{"rc.d/local_takeip", "Haven does not run it", "use hooks = { start = … } of the group"},
}

// hasService reports whether the group has a resource other than a virtual IP.
func hasService(g *config.Group) bool {
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool {
		_, isVirtualIP := r.ServiceAddress()
		return !isVirtualIP
	})
}
