// Package draft models the configuration of a cluster in a chaos run: it reads the active one, edits it as an operator
// would, and writes haven.toml. The audit takes from the same model what has to run.
package draft

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/test/chaos/observer"
	"haven/test/chaos/site"
	"haven/test/lab"
)

// These times are the same in every file that has them.
const (
	WatchdogTimeout = 2 * time.Second
	FenceTimeout    = 4 * time.Second // of one call of the fence agent
	UnitStopTimeout = 3 * time.Second // with Settings.QuickUnits
)

// These are the values of Options.Hooks.
const (
	// SlowHooks make every move of the line wait for a hook.
	SlowHooks = `start = "/bin/true", stop = ["/bin/sleep", "0.1"], standby = "/bin/true", shutdown = "/bin/true"`
	// RecordingHooks write "start" or "stop" to HookFile.
	RecordingHooks = "start = " + recordHook + ", stop = " + recordHook

	recordHook = `["/bin/sh", "-c", "echo $HAVEN_HOOK >` + HookFile + `"]`
)

const (
	// HookFile has the name of the last of RecordingHooks that has run on a machine.
	HookFile = "/run/role"
	// AlertFile is the file in the shared directory to which all nodes append their alerts, with Settings.Alerts.
	AlertFile = "alerts"
)

// Settings are the part of a configuration that stays the same throughout the life of a cluster.
type Settings struct {
	Initdead   time.Duration // 0: the default
	TwoNode    string        // empty: the default
	Fencing    bool          // the lab's power switch can fence every node
	Watchdog   bool
	Alerts     bool
	QuickUnits bool // units are monitored every second, and have short timeouts
	Options    map[Group]Options
}

// Options describe a group that the cluster may have. A line has the options of the group after which it is named.
type Options struct {
	Resources []string // those with which the group is added
	Requires  string   // empty: the default
	Failback  bool
	Hooks     string
	NeedsFile bool // the line needs a check for a file, which always exists
}

// File is a configuration.
type File struct {
	Settings
	Nodes  []config.Node
	Timing config.Timing // zero: the default
	Lines  []Line

	// The following are written, but not read back.
	Warntime   time.Duration // 0: the default; an edit may set it so that its file is not the same as an earlier one
	SlowChecks bool
	Large      bool // the file does not fit into a few packets
}

// Read returns the file that has these settings, and everything else from a daemon's configuration.
func (s Settings) Read(c *config.Cluster) *File {
	f := &File{Settings: s, Nodes: c.Nodes, Timing: c.Timing()}
	for _, g := range c.Groups {
		line := Line{Name: g.Name, Node: g.Nodes[0]}
		for _, r := range g.Resources {
			line.Resources = append(line.Resources, r.Name)
		}
		f.Lines = append(f.Lines, line)
	}
	return f
}

// Clone returns a copy that can be edited independently.
func (f *File) Clone() *File {
	clone := *f
	clone.Nodes = slices.Clone(f.Nodes)
	clone.Lines = slices.Clone(f.Lines) // edits replace a line's resources, and never change them in place
	return &clone
}

// KnownResources returns every resource that a group may have with these settings.
func (s Settings) KnownResources(g Group) []string {
	return append(slices.Clone(s.Options[g].Resources), g.Spare())
}

// Resources returns the resources of all lines.
func (f *File) Resources() (all []string) {
	for _, line := range f.Lines {
		all = append(all, line.Resources...)
	}
	return all
}

// ResourcesOf returns the resources that a group has in this file, in their order.
func (f *File) ResourcesOf(g Group) []string {
	return slices.DeleteFunc(f.Resources(), func(r string) bool { return GroupOf(r) != g })
}

// Has reports whether the file has a group.
func (f *File) Has(g Group) bool { return f.LineOf(g) != nil }

// Groups returns the groups of the file, in ascending order.
func (f *File) Groups() []Group {
	return slices.DeleteFunc(slices.Clone(Groups), func(g Group) bool { return !f.Has(g) })
}

// LineOf returns the line that has a group, or nil.
func (f *File) LineOf(g Group) *Line {
	for i, line := range f.Lines {
		if slices.ContainsFunc(line.Resources, func(r string) bool { return GroupOf(r) == g }) {
			return &f.Lines[i]
		}
	}
	return nil
}

// NameOf returns the name of the line that has a group, or would have it.
func (f *File) NameOf(g Group) string {
	if line := f.LineOf(g); line != nil {
		return line.Name
	}
	return g.Name()
}

// Order returns the processes of each line.
func (f *File) Order() (lines [][]string) {
	for _, line := range f.Lines {
		lines = append(lines, line.Processes())
	}
	return lines
}

// EligibleNodes lists the nodes that can run groups.
func (f *File) EligibleNodes() (names []string) {
	for _, n := range f.Nodes {
		if !n.Witness {
			names = append(names, n.Name)
		}
	}
	return names
}

// Text returns the haven.toml.
func (f *File) Text() string {
	var b strings.Builder
	f.writeSettings(&b)
	b.WriteString("\n[nodes]\n")
	for _, n := range f.Nodes {
		fmt.Fprintf(&b, "%s = { addresses = %s, witness = %t }\n", n.Name, list(n.Addresses), n.Witness)
	}
	for _, line := range slices.SortedFunc(slices.Values(f.Lines), func(a, b Line) int { return cmp.Compare(a.Name, b.Name) }) {
		f.writeLine(&b, line)
	}
	for _, r := range f.Resources() {
		f.writeResource(&b, r)
	}
	if f.Large {
		for range 1000 {
			fmt.Fprintf(&b, "# %s\n", rand.Text())
		}
	}
	return b.String()
}

func (f *File) writeSettings(b *strings.Builder) {
	b.WriteString("cluster = \"haven\"\n")
	writeDuration(b, "keepalive", f.Timing.Keepalive)
	writeDuration(b, "deadtime", f.Timing.Deadtime)
	writeDuration(b, "warntime", f.Warntime)
	writeDuration(b, "initdead", f.Initdead)
	if f.TwoNode != "" {
		fmt.Fprintf(b, "\n[quorum]\ntwo_node = %q\n", f.TwoNode)
	}
	if f.TwoNode == "fence" {
		writeDuration(b, "fence_delay", f.Timing.Deadtime+time.Second)
	}
	if f.Fencing {
		fmt.Fprintf(b, "\n[fencing.power]\nagent = %q\ntargets = %s\ntimeout = %q\nretries = 1\nmonitor = { interval = \"20s\" }\n",
			lab.FenceAgent, list(f.EligibleNodes()), FenceTimeout)
	}
	if f.Watchdog {
		fmt.Fprintf(b, "\n[watchdog]\ndevice = %q\ntimeout = %q\n", lab.WatchdogDevice, WatchdogTimeout)
	}
	if f.Alerts {
		fmt.Fprintf(b, "\n[alerts.log]\nexec = %s\n", list([]string{"/bin/sh", "-c", "cat >>" + site.SharedDir + "/" + AlertFile}))
	}
}

func (f *File) writeLine(b *strings.Builder, line Line) {
	words := []string{line.Node}
	for _, r := range line.Resources {
		if address, err := netip.ParseAddr(r); err == nil && address.Is4() {
			r += "/24"
		} else if err == nil {
			r += "/64"
		}
		words = append(words, r)
	}
	options := f.Options[line.Group()]
	fmt.Fprintf(b, "\n[groups.%s]\nline = %q\nhooks = { %s }\n", line.Name, strings.Join(words, " "), options.Hooks)
	if options.Requires != "" {
		fmt.Fprintf(b, "requires = %q\n", options.Requires)
	}
	if options.Failback {
		b.WriteString("auto_failback = true\n")
	}
	if options.NeedsFile {
		fmt.Fprintf(b, "needs = [\"%[1]s-ready\"]\n\n[checks.%[1]s-ready]\nfile = %q\ninterval = %q\n", line.Name, site.NameFile, f.checkInterval())
	}
}

const serviceTable = `
[resources.%s]
agent = "exec"
params = { command = "exec %s", stop_wait = "1s" }
check = { type = "http", port = %d, path = "/", interval = %q, timeout = "2s", fall = 1 }
monitor = { interval = "1s" }
`

const quickUnitTable = `
[resources.%[1]s]
agent = %[1]q
monitor = { interval = "1s", timeout = "5s" }
start = "10s"
stop = %[2]q
`

const diskTable = `
[resources.%[1]s]
agent = "Filesystem"
params = { device = %[1]q, directory = %[2]q, fstype = "tmpfs" }
monitor = { interval = "1s" }
`

func (f *File) writeResource(b *strings.Builder, name string) {
	switch g := GroupOf(name); {
	case name == g.Service():
		fmt.Fprintf(b, serviceTable, name, observer.CommandLine(name, g.Port()), g.Port(), f.checkInterval())
	case name == g.Disk():
		fmt.Fprintf(b, diskTable, name, observer.MountPoint(name))
	case IsUnit(name) && f.QuickUnits:
		fmt.Fprintf(b, quickUnitTable, name, UnitStopTimeout)
	}
}

func (f *File) checkInterval() time.Duration {
	if f.SlowChecks {
		return 2 * time.Second
	}
	return time.Second
}

// writeDuration writes a key, unless its value is 0.
func writeDuration(b *strings.Builder, key string, value time.Duration) {
	if value != 0 {
		fmt.Fprintf(b, "%s = %q\n", key, value)
	}
}

// list returns an array of TOML.
func list(items []string) string { return `["` + strings.Join(items, `", "`) + `"]` }
