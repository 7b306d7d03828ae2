package haventoml

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/config/redact"
)

// Diff lists the changes from old to new: first settings and nodes, then the groups of new in
// order, then removed groups, then directors. It is empty exactly when the digests are equal. Line
// numbers are ignored.
func Diff(old, new *config.Cluster) []config.Change {
	general := slices.Concat(
		clusterKeys.diff(old, new, ":"),
		quorumKeys.diff(old, new, ":"),
		diffValue("watchdog:", describeWatchdog(&old.Watchdog), describeWatchdog(&new.Watchdog)),
		diffNamed("node", old.Nodes, new.Nodes, func(n config.Node) string { return n.Name }, describeNode,
			diffByDescription(describeNode)),
		diffNamed("fence device", old.Fencing, new.Fencing, func(d config.FenceDevice) string { return d.Name },
			describeDevice, diffDevice),
		diffNamed("alert", old.Alerts, new.Alerts, func(a config.Alert) string { return a.Name }, describeAlert,
			diffByDescription(describeAlert)),
		diffChecks(old, new),
	)
	changes := slices.Concat(mapSlice(general, settingsChange), diffGroups(old, new), diffDirectors(old, new))
	for i := range changes {
		changes[i].What = redact.HidePasswords(changes[i].What)
	}
	return changes
}

func settingsChange(what string) config.Change {
	return config.Change{Kind: config.ChangeSettings, What: what}
}

// diffValue returns "label a → b", or nothing if the two are equal.
func diffValue[V comparable](label string, a, b V) []string {
	if a == b {
		return nil
	}
	return []string{fmt.Sprintf("%s %s → %s", label, cmp.Or(sprint(a), "none"), cmp.Or(sprint(b), "none"))}
}

func addPrefix(prefix string, changes []string) []string {
	return mapSlice(changes, func(s string) string { return prefix + s })
}

// versions holds the old and the new version of a list entry. old is nil if the entry was
// added, and new is nil if it was removed.
type versions[T any] struct {
	name     string
	old, new *T
}

// matchByName pairs the entries of two lists by name: the entries of new first, then the removed ones. reordered
// describes a change in the order of the common entries, under the given label.
func matchByName[T any](old, new []T, name func(T) string, label string) (all []versions[T], reordered []string) {
	before := mapSlice(old, name)
	after := mapSlice(new, name)
	positions := func(names []string) map[string]int {
		at := map[string]int{}
		for i, n := range slices.Backward(names) {
			at[n] = i
		}
		return at
	}
	inOld := positions(before)
	inNew := positions(after)
	var oldOrder, newOrder []string
	for i, n := range after {
		v := versions[T]{name: n, new: &new[i]}
		if j, ok := inOld[n]; ok {
			v.old = &old[j]
			newOrder = append(newOrder, n)
		}
		all = append(all, v)
	}
	for i, n := range before {
		if _, ok := inNew[n]; ok {
			oldOrder = append(oldOrder, n)
		} else {
			all = append(all, versions[T]{name: n, old: &old[i]})
		}
	}
	return all, diffValue(label, joinCommas(oldOrder), joinCommas(newOrder))
}

// diffNamed compares two lists of nodes, fence devices, alerts or checks.
func diffNamed[T any](noun string, old, new []T, name func(T) string, describe func(*T) string, diff func(a, b *T) []string) []string {
	var changes []string
	all, reordered := matchByName(old, new, name, "order of "+noun+"s:")
	for _, v := range all {
		if v.old == nil {
			changes = append(changes, v.name+" added: "+describe(v.new))
		} else if v.new == nil {
			changes = append(changes, v.name+" removed")
		} else if fields := diff(v.old, v.new); len(fields) > 0 {
			changes = append(changes, v.name+": "+strings.Join(fields, "; "))
		}
	}
	return append(addPrefix(noun+" ", changes), reordered...)
}

// diffByDescription compares two entries by their descriptions.
func diffByDescription[T any](describe func(*T) string) func(a, b *T) []string {
	return func(a, b *T) []string { return mapSlice(diffValue("", describe(a), describe(b)), strings.TrimSpace) }
}

// diffMap compares two tables of strings. how describes a changed value.
func diffMap(noun string, a, b map[string]string, how func(key string) string) []string {
	var changes []string
	for _, key := range sortedKeys(a) {
		if v, ok := b[key]; !ok {
			changes = append(changes, key+" removed")
		} else if v != a[key] {
			changes = append(changes, key+" "+how(key))
		}
	}
	for _, key := range sortedKeys(b) {
		if _, ok := a[key]; !ok {
			changes = append(changes, key+" added")
		}
	}
	return addPrefix(noun+" ", changes)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// diffSettings compares key by key. It never prints a password or secret, or the arguments of a command.
func diffSettings(a, b settings) []string {
	var changes []string
	for _, s := range b {
		inOld := a.value(s.key)
		arguments := s.key == "command" && strings.Contains(inOld+s.value, ",")
		if !redact.IsSecretKey(s.key) && !arguments {
			changes = append(changes, diffValue(s.key, inOld, s.value)...)
		} else if inOld != s.value {
			changes = append(changes, s.key+" changed")
		}
	}
	for _, s := range a {
		if b.value(s.key) == "" {
			changes = append(changes, s.key+" removed")
		}
	}
	return changes
}

func describeWatchdog(w *config.Watchdog) string {
	if w.Mode == "" {
		return ""
	}
	withDefaults := settings{{"device", quoted(w.Device)}, {"mode", quoted(w.Mode)}}
	return append(withDefaults, watchdogKeys.write(w).without("device").without("mode")...).inline()
}

func describeNode(n *config.Node) string {
	s := joinCommas(n.Addresses)
	for _, other := range nodeKeys.write(n)[1:] {
		s += ", " + strings.TrimSuffix(other.String(), " = true")
	}
	return s
}

func describeAlert(a *config.Alert) string { return alertKeys.write(a).join(", ") }

func describeDevice(d *config.FenceDevice) string { return d.Agent + " for " + joinCommas(d.Targets) }

func diffDevice(a, b *config.FenceDevice) []string { return deviceKeys.diff(a, b, "") }

func diffChecks(old, next *config.Cluster) []string {
	oldPlain, oldEverywhere := splitChecks(old)
	newPlain, newEverywhere := splitChecks(next)
	nameOf := func(s config.ServiceCheck) string { return s.Name }
	describeUnit := func(*config.ServiceCheck) string { return "it runs on all nodes" }
	diffUnit := func(a, b *config.ServiceCheck) []string { return diffResource(new(a.Resource()), new(b.Resource())) }
	return slices.Concat(
		diffNamed("check", oldPlain, newPlain, nameOf, describeServiceCheck, diffServiceCheck),
		diffNamed("service", oldEverywhere, newEverywhere, nameOf, describeUnit, diffUnit),
	)
}

func describeServiceCheck(s *config.ServiceCheck) string { return string(s.Type) }

func diffServiceCheck(a, b *config.ServiceCheck) []string {
	return append(diffCheck(&a.HealthCheck, &b.HealthCheck),
		diffSettings(serviceCheckKeys.write(a), serviceCheckKeys.write(b))...)
}

func diffGroups(old, new *config.Cluster) []config.Change {
	var changes []config.Change
	all, reordered := matchByName(old.Groups, new.Groups, func(g config.Group) string { return g.Name }, "order of groups:")
	for _, v := range all {
		add := func(kind config.ChangeKind, details string) {
			changes = append(changes,
				config.Change{Kind: kind, Group: v.name, What: fmt.Sprintf("group %s %s: %s", v.name, kind, details)})
		}
		if v.old == nil {
			add(config.ChangeAdded, redact.Text(v.new.Text))
		} else if v.new == nil {
			changes = append(changes, config.Change{Kind: config.ChangeRemoved, Group: v.name, What: "group " + v.name + " removed"})
		} else if fields := diffGroup(v.old, v.new); len(fields) > 0 {
			add(config.ChangeChanged, strings.Join(fields, "; "))
		}
	}
	return append(changes, mapSlice(reordered, settingsChange)...)
}

func diffGroup(a, b *config.Group) []string {
	changes := groupKeys.diff(asWritten(a), asWritten(b), "")
	for _, name := range b.Everywhere {
		if !slices.Contains(a.Everywhere, name) {
			changes = append(changes, "resource "+name+" runs on all nodes of the group")
		}
	}
	for _, name := range a.Everywhere {
		if !slices.Contains(b.Everywhere, name) {
			changes = append(changes, "resource "+name+" no longer runs on all nodes of the group")
		}
	}
	all, reordered := matchByName(a.Resources, b.Resources, func(r config.Resource) string { return r.Name }, "start order")
	for _, v := range all {
		switch {
		case slices.Contains(a.Everywhere, v.name), slices.Contains(b.Everywhere, v.name):
		case v.old == nil:
			changes = append(changes, "resource "+v.name+" added")
		case v.new == nil:
			changes = append(changes, "resource "+v.name+" removed")
		default:
			changes = append(changes, addPrefix("resource "+v.name+": ", diffResource(v.old, v.new))...)
		}
	}
	return append(changes, reordered...)
}

// diffLine compares the lines of two groups and the nodes that follow from them.
func diffLine(a, b *config.Group) []string {
	preferred := func(g *config.Group) string { return joinCommas(g.Nodes[:min(g.Preferred, len(g.Nodes))]) }
	return slices.Concat(
		diffRedacted("line", strconv.Quote(a.Text), strconv.Quote(b.Text)),
		diffValue("nodes", joinCommas(a.Nodes), joinCommas(b.Nodes)),
		diffValue("preferred nodes", preferred(a), preferred(b)),
	)
}

// diffResource compares the keys of two resources, and the traits that their agents filled in.
func diffResource(a, b *config.Resource) []string {
	return slices.Concat(
		resourceKeys.diff(a, b, ""),
		diffItems(a.Items, b.Items),
		diffValue("address", a.Address, b.Address),
		diffValue("exclusive", a.Exclusive, b.Exclusive),
		diffValue("a copy on each node", a.Replicated, b.Replicated),
		diffValue("replication", a.Replication, b.Replication),
		diffValue("harmless without the group's addresses", a.WithAddress, b.WithAddress),
	)
}

// diffItems lists the items that were added or removed. A changed one is both.
func diffItems(a, b []string) []string {
	all, changes := matchByName(a, b, redact.Text, "order of items")
	for _, v := range all {
		switch {
		case v.old == nil:
			changes = append(changes, v.name+" added")
		case v.new == nil:
			changes = append(changes, v.name+" removed")
		}
	}
	return changes
}

// diffParams compares a resource's parameters without printing secrets.
func diffParams(a, b map[string]string) []string {
	return diffMap("parameter", a, b, func(key string) string {
		if redact.IsSecretKey(key) {
			return "changed"
		}
		return fmt.Sprintf("%q → %q", redact.Text(a[key]), redact.Text(b[key]))
	})
}

func diffArgs(a, b []string) []string {
	text := func(args []string) string {
		if len(args) == 0 {
			return ""
		}
		return quoteList(args)
	}
	return diffRedacted("args", text(a), text(b))
}

// diffRedacted is like changed, for values that may contain secrets.
func diffRedacted(label, a, b string) []string {
	if a == b {
		return nil
	}
	if redact.Text(a) == redact.Text(b) {
		return []string{label + " changed"}
	}
	return diffValue(label, redact.Text(a), redact.Text(b))
}

func diffMonitor(a, b *config.Resource) []string {
	return append(diffValue("monitor interval", a.MonitorInterval, b.MonitorInterval),
		diffValue("monitor timeout", a.MonitorTimeout, b.MonitorTimeout)...)
}
