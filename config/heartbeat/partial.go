package heartbeat

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/config/haventoml"
)

// Partial is the part of a Heartbeat configuration that Haven supports, with a record of the rest.
type Partial struct {
	// Loaded is the configuration. A node address that could not be determined is empty.
	Loaded *haventoml.Loaded
	// Ignored names the settings that have no effect on where and when a service runs.
	Ignored []string
	// Unsupported lists the settings that were omitted because they have no equivalent.
	Unsupported config.Problems
	// Respawns lists the supervised commands, except Heartbeat's own daemons.
	Respawns []Respawn
	// AutoFailback is the effective value of auto_failback.
	AutoFailback bool
	// RunsDopd reports whether Heartbeat runs DRBD's outdate-peer daemon.
	RunsDopd bool
}

// LoadPartial is like Load, for files that are to be converted rather than run. It does not read
// authkeys, works on a machine outside the cluster, and records unsupported features instead of
// failing on them.
func LoadPartial(dir string, o Options) (*Partial, error) {
	o.partial = true
	loaded, cf, err := read(dir, o)
	if err != nil {
		return nil, err
	}
	return &Partial{
		Loaded:       loaded,
		Ignored:      cf.ignored,
		Unsupported:  cf.omitted,
		Respawns:     cf.respawns,
		AutoFailback: cf.failback,
		RunsDopd:     cf.runsDopd,
	}, nil
}

// reportUnsupported reports a Heartbeat feature that Haven does not have. That is an error for Load.
// LoadPartial only records it, because the rest is still worth converting.
func (cf *haCF) reportUnsupported(p config.Place, what, fix string) {
	if cf.partial {
		cf.omitted = append(cf.omitted, config.Problem{Place: p, What: what, Fix: fix})
	} else {
		cf.fail(p, what, fix)
	}
}

// reportIgnored reports a setting that has no effect on where and when a service runs. Most files have
// several, so LoadPartial collects their names for a single warning.
func (cf *haCF) reportIgnored(p config.Place, name, reason string) {
	if !cf.partial {
		cf.warn(p, fmt.Sprintf("%s has no effect: %s", name, reason), "")
	} else if !slices.Contains(cf.ignored, name) {
		cf.ignored = append(cf.ignored, name)
	}
}

// Respawn is a command that Heartbeat keeps running on every node.
type Respawn struct {
	User    string
	Command []string
}

// Unit returns the lines of an equivalent systemd unit. Like Heartbeat, the unit runs the command
// in a shell and does not restart it after exit code 100.
func (r Respawn) Unit() []string {
	escaper := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$")
	command := escaper.Replace(strings.Join(r.Command, " "))
	return []string{
		"[Service]",
		"User=" + r.User,
		`ExecStart=/bin/sh -c "exec ` + command + `"`,
		"Restart=always",
		"RestartPreventExitStatus=100",
		"[Install]",
		"WantedBy=multi-user.target",
	}
}
