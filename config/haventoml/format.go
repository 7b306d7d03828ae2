package haventoml

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/tomltext"
)

// Format returns a configuration as the haven.toml that a person would write: no key has its default, a group is one
// line wherever that suffices, and long lines are broken. There are no comments. Equal values give equal text. If the
// configuration came from a haven.toml, parsing the result restores the configuration. Additions by agents.Complete are
// omitted if there is no key for them.
func Format(c *config.Cluster) string {
	w := writer{failback: formatCommonFailback(c) != ""}
	w.WriteString(clusterKeys.write(c).join("\n") + "\n")
	if quorum := quorumKeys.write(c); len(quorum) > 0 {
		w.writeTable(quorum, "quorum")
	}
	w.WriteString("\n[nodes]\n")
	for _, n := range c.Nodes {
		fmt.Fprintln(&w, formatNode(n))
	}
	w.writeFencing(c, true)
	w.writeAlerts(c)
	w.writeGroups(c)
	w.writeResources(c)
	w.writeChecksAndDirectors(c)
	return w.String()
}

// FormatAddition returns the tables that follow [nodes], to be appended to another haven.toml. If that file has a
// [watchdog], that table is kept.
func FormatAddition(c *config.Cluster, to *Loaded) string {
	w := writer{failback: to.AutoFailback}
	w.WriteByte('\n') // so that an empty line precedes the first table too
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

type writer struct {
	strings.Builder
	failback bool // auto_failback at the top of the file, which is the default of the groups
}

func (w *writer) writeTable(body settings, path ...string) {
	if w.Len() > 0 {
		w.WriteByte('\n')
	}
	w.WriteString(tomltext.Table(mapSlice(body, setting.String), path...))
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

// writeGroups writes a line for each group. A group with hooks or with many settings gets a table instead.
// The later groups get one too, because the order counts.
func (w *writer) writeGroups(c *config.Cluster) {
	var lines settings
	for _, g := range c.Groups {
		all := w.groupSettings(c, &g)
		line := setting{tomltext.QuoteKey(g.Name), all.short()}
		if len(all) == 1 {
			line = wrapLine(line, &g)
		} else if g.Hooks.Any() || !tomltext.Fits(line.String()) {
			break
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 || len(c.Groups) == 0 {
		w.writeTable(lines, "groups")
	}
	for _, g := range c.Groups[len(lines):] {
		w.writeGroup(c, &g)
	}
}

func (w *writer) writeGroup(c *config.Cluster, g *config.Group) {
	all := w.groupSettings(c, g).without("hooks")
	all[0] = wrapLine(all[0], g)
	w.writeTable(all, "groups", g.Name)
	if hooks := groupHookKeys.write(&g.Hooks); len(hooks) > 0 {
		w.writeTable(hooks, "groups", g.Name, "hooks")
	}
}

// wrapLine breaks the line of a group if it is too long.
func wrapLine(line setting, g *config.Group) setting {
	if !tomltext.Fits(line.String()) {
		line.value = tomltext.QuoteWords(g.Text)
	}
	return line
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
		w.writeTable(resourceSettings(name, defined[name]), "resources", name)
	}
}

// resourceSettings returns the keys of [resources.NAME], without the keys that NAME says already as a word of a line.
func resourceSettings(name string, r *config.Resource) settings {
	all := resourceKeys.write(r)
	word, errs := config.ParseWord(name)
	switch {
	case len(errs) > 0 || word.Agent != r.Agent:
		return all
	case len(word.Args) == 0:
		return all.without("agent")
	case slices.Equal(word.Args, r.Args):
		return all.without("agent").without("args")
	}
	return all
}

func (w *writer) writeChecksAndDirectors(c *config.Cluster) {
	plain, everywhere := splitChecks(c)
	for _, s := range everywhere {
		w.writeTable(everywhereSettings(c, &s), "resources", s.Name)
	}
	for _, s := range plain {
		w.writeTable(serviceCheckSettings(&s, config.DefaultCheck), "checks", s.Name)
	}
	for _, d := range c.Directors {
		w.writeTable(directorKeys.write(&d), "ipvs", d.Name)
	}
}

// needsOwnTable reports whether a resource needs a [resources.NAME], because its word alone does not describe the
// resource.
func needsOwnTable(word string, r *config.Resource) bool {
	if r.Name != word && r.Name != config.ResourceName(word) || strings.Contains(word, "::") {
		return false
	}
	plain, errs := config.ParseWord(word)
	plain.Name = r.Name
	plain.Line = r.Line
	plain.Address = r.Address
	plain.Exclusive = r.Exclusive
	plain.SelfFencing = r.SelfFencing
	plain.Replicated = r.Replicated
	plain.Replication = r.Replication
	plain.Claims = r.Claims
	plain.WithAddress = r.WithAddress
	if len(r.Items) > 0 { // the items are in the line
		plain.Agent = r.Agent
		plain.Items = r.Items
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

// formatCommonFailback writes auto_failback at the top if all groups have that setting, so that each group can stay one
// line.
func formatCommonFailback(c *config.Cluster) string {
	if len(c.Groups) == 0 || slices.ContainsFunc(c.Groups, func(g config.Group) bool { return !g.AutoFailback }) {
		return ""
	}
	return "true"
}

func (w *writer) groupSettings(c *config.Cluster, g *config.Group) settings {
	eligible := slices.DeleteFunc(slices.Clone(c.Nodes), func(n config.Node) bool { return n.Witness })
	omit := map[string]bool{
		"auto_failback": g.AutoFailback == w.failback,
		"nodes":         len(g.Nodes) == len(eligible),
		"requires":      !g.RequiresExplicit && hasDefaultRequires(c, g),
	}
	return slices.DeleteFunc(groupKeys.write(asWritten(g)), func(s setting) bool { return omit[s.key] })
}

// hasDefaultRequires reports whether DefaultRequires certainly gives a group its present value of requires.
func hasDefaultRequires(c *config.Cluster, g *config.Group) bool {
	switch {
	case !g.HoldsData():
		return g.Requires == config.RequiresNothing
	case len(c.Fencing) > 0:
		return g.Requires == config.RequiresFencing
	}
	return g.Requires == config.RequiresNothing && c.Watchdog.Mode != config.WatchdogRequired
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
