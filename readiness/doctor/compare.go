package doctor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/control"
	"haven/internal/process"
	"haven/problem"
)

// A fact is a property of a machine that is harmless by itself, and a problem only in comparison with another node.
// Diagnosis.Facts maps their names to their values. haven doctor and the Surveyor use the same comparisons.

// fact is the value of a fact on one node.
type fact struct{ name, node, value string }

// groupFact returns the key of a fact that concerns only one group.
func groupFact(name, group string) string { return name + groupSeparator + group }

const groupSeparator = " @"

// The prefixes of the names of facts.
const (
	factUser   = "user "
	factImage  = "image of "
	factHook   = "start hook"
	factFile   = "file "   // only from FactsWithFiles
	factScript = "script " // likewise
)

// comparison finds what is wrong with the facts whose names begin with prefix.
type comparison struct {
	kind
	prefix string
	// compare returns what is wrong with own, given other. The problem has no headline if nothing is.
	compare func(own, other fact) problem.Problem
	fix     string // unless compare has one
	// oneSided means that compare tells which of the two nodes is at fault.
	oneSided bool
}

var comparisons = []comparison{
	{kind: kindFiles, prefix: factFile, compare: mustBeEqual, fix: "copy the correct file to the other nodes"},
	{
		kind: kindScriptCopies, prefix: factScript, compare: mustBeEqual,
		fix: "if it is not intended, copy the correct script to the other nodes",
	},
	{
		kind: kindUsers, prefix: factUser, compare: mustBeEqual,
		fix: "use the same IDs on both: usermod -u, groupmod -g, then chown the files with the old IDs",
	},
	{
		kind: kindPackages, prefix: "package ", compare: mustBeEqual,
		fix: "install the same version on both: first upgrade the node that does not run the group",
	},
	{kind: kindImages, prefix: factImage, compare: mustBeEqual, fix: "pull or load the same image on every node"},
	{
		kind: kindStartHook, prefix: factHook, compare: compareHooks, oneSided: true,
		fix: "install that executable, as on the group's other nodes",
	},
	{
		kind: kindReboots, prefix: "automatic reboot", compare: mustDiffer,
		fix: "use haven node reboot, so that the nodes take turns: see /usr/share/doc/haven/how-to/maintenance.md",
	},
}

// comparisonOf returns the comparison for the key of a fact.
func comparisonOf(key string) (comparison, bool) {
	i := slices.IndexFunc(comparisons, func(c comparison) bool { return strings.HasPrefix(key, c.prefix) })
	if i < 0 {
		return comparison{}, false
	}
	return comparisons[i], true
}

// run returns the problem that own has with a fact, given the same fact on the node other. There is none unless both
// have the fact.
func (c comparison) run(key string, own, other control.Diagnosis) (problem.Problem, bool) {
	here, hasOwn := own.Facts[key]
	there, hasOther := other.Facts[key]
	if !hasOwn || !hasOther {
		return problem.Problem{}, false
	}
	name, group, _ := strings.Cut(key, groupSeparator)
	p := c.compare(fact{name, own.Node, here}, fact{name, other.Node, there})
	p.Subject = problem.Subject{Group: group, Part: cmp.Or(p.Part, name)}
	p.Fix = cmp.Or(p.Fix, c.fix)
	return c.complete(own.Node, p), p.Headline != ""
}

func mustBeEqual(own, other fact) problem.Problem {
	if own.value == other.value {
		return problem.Problem{}
	}
	return relate(own, other, "differs between")
}

func mustDiffer(own, other fact) problem.Problem {
	if own.value != other.value {
		return problem.Problem{}
	}
	return relate(own, other, "is the same on")
}

func relate(own, other fact, relation string) problem.Problem {
	return problem.Problem{
		Headline: fmt.Sprintf("%s %s %s and %s", own.name, relation, other.node, own.node),
		Cause:    fmt.Sprintf("%s is %s on %s, and %s on %s", own.name, other.value, other.node, own.value, own.node),
	}
}

// hookFacts adds why each start hook cannot run, or "". Such a hook often finishes a failover, as by moving a route.
func hookFacts(m *Machine, known map[string]string) {
	for _, g := range m.groups() {
		if command := g.Hooks.Command(config.HookStart); command != nil {
			_, known[groupFact(factHook, g.Name)] = process.WhyNotRunnableAs(command[0], g.Hooks.User)
		}
	}
}

func compareHooks(own, other fact) problem.Problem {
	if own.value == "" || other.value != "" {
		return problem.Problem{}
	}
	return problem.Problem{Headline: "its start hook will fail: " + own.value}
}

// userFacts adds the IDs of the users that own the files on a group's storage.
func userFacts(ctx context.Context, m *Machine, known map[string]string) {
	for name, u := range m.units(ctx, m.services(true)...) {
		if group := m.groupOf(name); group != "" && u.user != "" {
			known[groupFact(factUser+u.user, group)] = cmp.Or(m.userIDs(u.user), "not in /etc/passwd")
		}
	}
}

// collectFacts collects the values to compare with other nodes.
func collectFacts(ctx context.Context, m *Machine) map[string]string {
	known := map[string]string{}
	imageFacts(ctx, m, known)
	hookFacts(m, known)
	userFacts(ctx, m, known)
	if at := m.automaticRebootTime(); at != "" {
		known["automatic reboot"] = at
	}
	for _, u := range m.units(ctx, m.services(false)...) {
		if name, version := m.packageOf(ctx, u.fragmentPath); version != "" {
			known["package "+name] = version
		}
	}
	return known
}

// FactsWithFiles returns the values to compare before the first start, when no cluster yet ensures that the nodes agree.
// They include checksums of the scripts, and of the files at these paths.
func FactsWithFiles(ctx context.Context, m *Machine, paths ...string) map[string]string {
	checksum := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))[:8] }
	known := collectFacts(ctx, m)
	for _, path := range paths {
		known[factFile+path] = "missing"
		if m.exists(path) {
			known[factFile+path] = checksum(m.read(path))
		}
	}
	for _, c := range m.commands() {
		for _, s := range m.scriptsOf(c.argv) {
			known[factScript+s.path] = checksum(s.text)
		}
	}
	return known
}

// userIDs returns UID:GID of a local user, or "".
func (m *Machine) userIDs(user string) string {
	for line := range strings.Lines(m.read("/etc/passwd")) {
		if f := strings.Split(line, ":"); len(f) > 3 && f[0] == user {
			return f[2] + ":" + f[3]
		}
	}
	return ""
}

// services returns the units that may be resources of groups, or only of groups with storage.
func (m *Machine) services(withStorage bool) (names []string) {
	if m.Cluster == nil {
		return nil
	}
	for _, g := range m.Cluster.Groups {
		hasStorage := slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return r.Exclusive })
		if withStorage && !hasStorage {
			continue
		}
		for _, r := range g.Resources {
			name := unitOf(r.Agent)
			if !r.Address && !strings.ContainsAny(name, ":/ ") && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// packageOf returns the package that a unit's file belongs to.
func (m *Machine) packageOf(ctx context.Context, unit string) (name, version string) {
	if unit == "" {
		return "", ""
	}
	// dpkg may list the file under /lib or /usr/lib.
	pattern := "*" + unit[max(strings.Index(unit, "/systemd/system/"), 0):]
	if text, ok := m.Run(ctx, "dpkg-query", "--search", pattern); ok {
		name, _, _ = strings.Cut(text, ":")
		version, _ = m.Run(ctx, "dpkg-query", "--show", "--showformat=${Version}", name)
	} else if text, ok := m.Run(ctx, "rpm", "--query", "--file", "--queryformat=%{NAME} %{EVR}", unit); ok {
		name, version, _ = strings.Cut(text, " ")
	}
	return name, strings.TrimSpace(version)
}

var rebootSetting = regexp.MustCompile(`(?m)^\s*Unattended-Upgrade::Automatic-Reboot(-Time)?\s+"([^"]*)"`)

// automaticRebootTime returns when unattended-upgrades reboots this machine, or "" if it does not.
func (m *Machine) automaticRebootTime() string {
	on, at := false, "right after upgrades"
	for _, path := range m.glob("/etc/apt/apt.conf.d/*") {
		for _, found := range rebootSetting.FindAllStringSubmatch(m.read(path), -1) {
			switch {
			case found[1] == "":
				on = found[2] == "true"
			case found[2] != "now":
				at = "at " + found[2]
			}
		}
	}
	if !on {
		return ""
	}
	return at
}

// Compare adds the findings that result from comparing the nodes: to the node at fault if that is known, and otherwise
// to the first.
func Compare(all []control.Diagnosis) {
	for i, e := range all {
		for _, key := range slices.Sorted(maps.Keys(e.Facts)) {
			compareFact(all, i, key)
		}
	}
}

// compareFact compares a fact of all[i] with that of the other nodes.
func compareFact(all []control.Diagnosis, i int, key string) {
	c, ok := comparisonOf(key)
	if !ok {
		return
	}
	if c.oneSided {
		for _, other := range all {
			if p, found := c.run(key, all[i], other); found {
				all[i].Findings = append(all[i].Findings, p)
				return
			}
		}
		return
	}

	first := slices.IndexFunc(all, func(d control.Diagnosis) bool {
		_, has := d.Facts[key]
		return has
	})
	if p, found := c.run(key, all[i], all[first]); found && i != first {
		all[0].Findings = append(all[0].Findings, p)
	}
}
