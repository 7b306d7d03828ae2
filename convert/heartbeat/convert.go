package heartbeat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/phrase"
)

// Convert reads ha.cf and haresources in dir for a haven.toml. See Load for the error.
func Convert(dir string, o Options) (*changeover.Conversion, error) {
	o.convert = true
	loaded, cf, err := read(dir, o)
	if err != nil {
		return nil, err
	}
	made := &changeover.Conversion{Cluster: loaded.Cluster, Warnings: loaded.Warnings}
	if len(cf.idlers) > 0 {
		made.Warnings = append(made.Warnings, config.Problem{Place: config.Place{File: cf.file},
			What: "not needed, and without effect on where and when a service runs: " + phrase.And(cf.idlers)})
	}
	if names := changeover.Groups(&made.Cluster, hasService); names != "" {
		made.Warnings = append(made.Warnings, config.Problem{Place: config.Place{File: loaded.Source.Files[1]},
			What: "unlike Heartbeat, Haven monitors the resources of " + names +
				": it restarts one that has stopped, and moves the group at the third failure"})
	}
	if changeover.Uses(&made.Cluster, "ldirectord") {
		made.Warnings = append(made.Warnings, config.Problem{Place: config.Place{File: loaded.Source.Files[1]},
			What: "Haven reads ldirectord's file and does its work: the program no longer runs", Fix: "haven convert ldirectord FILE names what differs"})
	}
	for _, f := range otherFiles {
		path := filepath.Join(dir, f.name)
		if _, err := os.Stat(path); err == nil {
			cf.unsupported(config.Place{File: path}, f.what, f.fix)
		}
	}
	made.Lost, made.Plan = cf.lost.Strings(), cf.plan(&made.Cluster)
	return made, nil
}

// otherFiles are the files beside ha.cf that change what Heartbeat does.
var otherFiles = []struct{ name, what, fix string }{
	{"nodeinfo", "with a haven.toml a node has the name of its host", "that name in [nodes], or havend --node NAME"},
	{"resource.d/startstop", "Haven does not run it", "ExecStartPre= and ExecStopPost= in a drop-in of havend.service"},
	{"rc.d/local_giveip", "Haven does not run it", "hooks = { stop = … } of the group"},
	{"rc.d/local_takeip", "Haven does not run it", "hooks = { start = … } of the group"},
}

func hasService(g *config.Group) bool {
	return slices.ContainsFunc(g.Resources, func(r config.Resource) bool { _, address := r.ServiceAddress(); return !address })
}

// unsupported reports a Heartbeat feature that Haven lacks. For the daemon that is a mistake. A
// conversion leaves it out and says so, because the output is still useful.
func (cf *haCF) unsupported(p config.Place, what, fix string) {
	if cf.convert {
		cf.lost = append(cf.lost, config.Problem{Place: p, What: what, Fix: fix})
	} else {
		cf.fail(p, what, fix)
	}
}

// idle reports a setting that has no effect on where and when a service runs. Most files have
// several, so a conversion names them all in one warning.
func (cf *haCF) idle(p config.Place, name, why string) {
	if !cf.convert {
		cf.warn(p, fmt.Sprintf("%s has no effect: %s", name, why), "")
	} else if !slices.Contains(cf.idlers, name) {
		cf.idlers = append(cf.idlers, name)
	}
}

// respawn is a command that Heartbeat kept running on every node.
type respawn struct {
	user    string
	command []string
}

// unit returns a systemd unit that does the same. Like Heartbeat it uses a shell, and takes exit code 100 for the end.
func (r respawn) unit() []string {
	command := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$").Replace(strings.Join(r.command, " "))
	return []string{
		"[Service]", "User=" + r.user, `ExecStart=/bin/sh -c "exec ` + command + `"`, "Restart=always", "RestartPreventExitStatus=100",
		"[Install]", "WantedBy=multi-user.target",
	}
}
