package haventoml

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/tomltext"
)

// Format returns a configuration as a haven.toml, without comments and without most defaults.
// Equal values give equal text. If the configuration came from a haven.toml, parsing the result
// restores it. Additions by agents.Complete are omitted if there is no key for them.
//
// Format also converts a configuration that was read from Heartbeat's files.
func Format(c *config.Cluster) string {
	var w writer
	w.WriteString(clusterKeys.write(c).join("\n") + "\n")
	if quorum := quorumKeys.write(c); len(quorum) > 0 {
		w.writeTable(quorum, "quorum")
	}
	w.writeTable(mapSlice(c.Nodes, formatNode), "nodes")
	w.writeFencing(c, true)
	w.writeAlerts(c)
	w.writeGroups(c)
	w.writeResources(c)
	w.writeChecksAndDirectors(c)
	return w.String()
}

// FormatAddition returns the tables that follow [nodes], to be appended to another haven.toml.
// If that file has a [watchdog], it is kept.
func FormatAddition(c *config.Cluster, to *Loaded) string {
	var w writer
	w.WriteByte('\n') // so that the first table has an empty line before it, too
	w.writeFencing(c, to.Cluster.Watchdog.Mode == "")
	w.writeAlerts(c)
	if to.At("groups").Line > 0 || len(to.Cluster.Groups) > 0 { // TOML has each table once
		for _, g := range c.Groups {
			w.writeGroup(c, &g)
		}
	} else {
		w.writeGroups(c)
	}
	w.writeResources(c)
	w.writeChecksAndDirectors(c)
	return w.String()[1:]
}

// FormatFragment returns only the groups, resources, checks, directors and alerts, as tables of a
// haven.toml. The converters use it; the result lacks the name and the nodes.
func FormatFragment(c *config.Cluster) string {
	var w writer
	if len(c.Groups) > 0 {
		w.writeGroups(c)
		w.writeResources(c)
	}
	w.writeChecksAndDirectors(c)
	w.writeAlerts(c)
	return w.String()
}

type writer struct{ strings.Builder }

func (w *writer) writeTable(body settings, path ...string) {
	if w.Len() > 0 {
		w.WriteByte('\n')
	}
	fmt.Fprintf(w, "[%s]\n", strings.Join(mapSlice(path, tomltext.QuoteKey), "."))
	for _, s := range body {
		fmt.Fprintln(w, s)
	}
}

func (w *writer) writeFencing(c *config.Cluster, watchdog bool) {
	if watchdog && c.Watchdog.Mode != "" {
		w.writeTable(watchdogKeys.write(&c.Watchdog), "watchdog")
	}
	for _, d := range c.Fencing {
		w.writeTable(deviceKeys.write(&d), "fencing", d.Name)
	}
}

func (w *writer) writeAlerts(c *config.Cluster) {
	for _, a := range c.Alerts {
		w.writeTable(alertKeys.write(&a), "alerts", a.Name)
	}
}

// writeGroups writes a line for each group. Hooks do not fit into one, so such a group gets tables.
// The later groups get them too, because the order counts.
func (w *writer) writeGroups(c *config.Cluster) {
	short := slices.IndexFunc(c.Groups, func(g config.Group) bool { return g.Hooks.Any() })
	if short < 0 {
		short = len(c.Groups)
	}
	if short > 0 || len(c.Groups) == 0 {
		line := func(g config.Group) setting { return setting{tomltext.QuoteKey(g.Name), formatGroup(c, &g)} }
		w.writeTable(mapSlice(c.Groups[:short], line), "groups")
	}
	for _, g := range c.Groups[short:] {
		w.writeGroup(c, &g)
	}
}

func (w *writer) writeGroup(c *config.Cluster, g *config.Group) {
	withoutHooks := slices.DeleteFunc(groupSettings(c, g), func(s setting) bool { return s.key == "hooks" })
	w.writeTable(withoutHooks, "groups", g.Name)
	if hooks := groupHookKeys.write(&g.Hooks); len(hooks) > 0 {
		w.writeTable(hooks, "groups", g.Name, "hooks")
	}
}

func (w *writer) writeResources(c *config.Cluster) {
	defined := map[string]*config.Resource{}
	for _, g := range c.Groups {
		for i, word := range g.ResourceWords() {
			if i < len(g.Resources) && needsOwnTable(word, &g.Resources[i]) {
				defined[word] = &g.Resources[i]
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(defined)) {
		w.writeTable(resourceKeys.write(defined[name]), "resources", name)
	}
}

func (w *writer) writeChecksAndDirectors(c *config.Cluster) {
	for _, s := range c.Checks {
		w.writeTable(append(nonDefaultSettings(&s.HealthCheck, config.DefaultCheck), serviceCheckKeys.write(&s)...), "checks", s.Name)
	}
	for _, d := range c.Directors {
		w.writeTable(directorKeys.write(&d), "ipvs", d.Name)
	}
}

// needsOwnTable reports whether a resource needs a [resources.NAME], because its word alone does not
// describe it.
func needsOwnTable(word string, r *config.Resource) bool {
	if r.Name != word && r.Name != config.ResourceName(word) || strings.Contains(word, "::") {
		return false
	}
	plain, errs := config.ParseWord(word)
	plain.Name = r.Name
	plain.Line = r.Line
	plain.Address = r.Address
	plain.Exclusive = r.Exclusive
	plain.Replicated = r.Replicated
	plain.Replication = r.Replication
	plain.Claims = r.Claims
	plain.WithAddress = r.WithAddress
	if len(r.Exports) > 0 { // they are in the line
		plain.Agent = r.Agent
		plain.Exports = r.Exports
	}
	if r.Name != word { // an address, whose timeouts are its agent's
		plain.StartTimeout = r.StartTimeout
		plain.StopTimeout = r.StopTimeout
		plain.MonitorInterval = r.MonitorInterval
		plain.MonitorTimeout = r.MonitorTimeout
	}
	return len(errs) > 0 || len(diffResource(&plain, r)) > 0
}

func formatNode(n config.Node) setting {
	return setting{tomltext.QuoteKey(n.Name), nodeKeys.write(&n).short()}
}

func formatGroup(c *config.Cluster, g *config.Group) string { return groupSettings(c, g).short() }

func groupSettings(c *config.Cluster, g *config.Group) settings {
	eligible := slices.DeleteFunc(slices.Clone(c.Nodes), func(n config.Node) bool { return n.Witness })
	omit := map[string]bool{
		"nodes": len(g.Nodes) == len(eligible),
		// A group with storage or a database may have another default.
		"requires": g.Requires == config.RequiresNothing && !g.RequiresExplicit && !g.HoldsData(),
	}
	return slices.DeleteFunc(groupKeys.write(g), func(s setting) bool { return omit[s.key] })
}

func formatAccepted(accepted bool) string {
	if accepted {
		return `"accepted"`
	}
	return ""
}

func formatMonitor(r *config.Resource) string {
	both := settings{{"interval", quoteDuration(r.MonitorInterval)}, {"timeout", quoteDuration(r.MonitorTimeout)}}
	return slices.DeleteFunc(both, func(s setting) bool { return s.value == quoteDuration(0) }).inline()
}

func formatDeviceMonitor(interval time.Duration) string {
	return settings{{"interval", quoteDuration(interval)}}.inline()
}

// quoteTable writes an inline table of strings.
func quoteTable(texts map[string]string) string {
	var pairs []string
	for _, key := range sortedKeys(texts) {
		pairs = append(pairs, tomltext.QuoteKey(key)+" = "+tomltext.Quote(texts[key]))
	}
	return "{ " + strings.Join(pairs, ", ") + " }"
}

func quoteList(texts []string) string { return "[" + joinCommas(mapSlice(texts, tomltext.Quote)) + "]" }

func quoteOneOrMore(texts []string) string {
	if len(texts) == 1 {
		return tomltext.Quote(texts[0])
	}
	return quoteList(texts)
}

// WitnessFile returns the haven.toml of a witness.
func WitnessFile(c *config.Cluster) string {
	const header = "# The part of the cluster's configuration that a witness needs. To change it, run haven configure apply on a node.\n"
	return header + Format(c.Public())
}
