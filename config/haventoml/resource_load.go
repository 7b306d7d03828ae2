package haventoml

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/services"
	"haven/internal/tomltext"
)

// reportUnused reports resources that no line names. A table without an agent can only be meant for a word of a line.
// If the table's name is misspelt, that resource would run without its check. A table with an agent and
// everywhere = true needs no line: its unit runs on all nodes.
func (f *fileReader) reportUnused(names map[string]bool, defined map[string]config.Resource, groups []config.Group) {
	var words []string
	for _, g := range groups {
		words = append(words, g.ResourceWords()...)
	}
	tables, _ := f.values["resources"].(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		report := f.warn
		fix := fmt.Sprintf("add %s to a group's line, or remove the table", name)
		if keys, ok := tables[name].(map[string]any); ok && keys["agent"] == nil {
			report = f.fail
		} else if defined[name].Everywhere {
			continue
		}
		same := slices.IndexFunc(words, func(w string) bool { return services.Name(w) == services.Name(name) })
		if same >= 0 {
			fix = fmt.Sprintf("rename the table to %q, as in the group's line", words[same])
		} else if suggestion := config.Nearest(name, words); suggestion != "" {
			fix = fmt.Sprintf("a group's line has %q: if one of the two is a typo, correct it; otherwise %s", suggestion, fix)
		}
		report(f.doc.at("resources", name), fmt.Sprintf("[resources.%s] is not used by any group", tomltext.QuoteKey(name)), fix)
	}
}

// resourceTables are the keys of a resource that can be tables of their own.
var resourceTables = []string{"params", "start", "stop", "monitor", "check"}

// readResources reads all [resources.NAME], and returns the set of their names too.
func (f *fileReader) readResources() (map[string]config.Resource, map[string]bool) {
	t, ok := f.subtable("resources", "add [resources.NAME] with agent = \"…\" below it")
	defined := map[string]config.Resource{}
	unused := map[string]bool{}
	for _, name := range f.intended["resources"] {
		defined[name] = config.Resource{Name: name, Agent: name}
	}
	if !ok {
		return defined, unused
	}
	for _, name := range t.keys() {
		nested, ok := t.subtable(name, fmt.Sprintf("add [resources.%s] with agent = \"…\" below it", tomltext.QuoteKey(name)))
		defined[name] = config.Resource{Name: name, Agent: name, OnFailure: config.FailRestart, FailureLimit: 1}
		unused[name] = true
		if !ok {
			continue
		}
		if !isResourceName(name) {
			t.fail(t.keyAt(name), fmt.Sprintf("%q is not a valid name for a resource", name),
				"use 1 to 200 printable characters without spaces, commas, # or ::, not starting with a dash")
			continue
		}
		defined[name] = f.readResource(name, nested)
	}
	return defined, unused
}

// isResourceName reports whether name can be one word of a group's line.
func isResourceName(name string) bool {
	hasSeparator := strings.ContainsAny(name, ",#") || strings.Contains(name, "::")
	return isGroupName(name) && !hasSeparator && len(strings.Fields(name)) == 1
}

func (f *fileReader) readResource(name string, t table) config.Resource {
	r := config.Resource{Name: name, Line: f.doc.keyAt(t.path...).Line}
	resourceKeys.read(t, &r)
	switch {
	case !t.has("agent"): // the table refines what its name means in a line
		word, errs := config.ParseWord(name)
		for _, m := range errs {
			if !config.IsAddressAgent(word.Agent) { // validateAddressResource reports the errors of an address
				f.errs = append(f.errs, m.At(t.at()))
			}
		}
		r.Agent = word.Agent
		r.Args = withoutEmpty(append(word.Args, r.Args...))
	case r.Agent == "" && t.values["agent"] != "":
		// The value of agent is not a string, which has been reported.
	case strings.Contains(r.Agent, "::"):
		agent, rest, _ := strings.Cut(r.Agent, "::")
		t.fail(t.at("agent"), fmt.Sprintf("agent = %q has arguments in it", r.Agent),
			fmt.Sprintf("use agent = %q and args = %s", agent, quoteList(strings.Split(rest, "::"))))
	default:
		word, errs := config.ParseWord(r.Agent)
		singleWord := len(word.Args) == 0 && len(strings.Fields(r.Agent)) == 1
		invalid := len(errs) > 0 && !config.IsAddressAgent(r.Agent)
		if !singleWord || invalid {
			t.fail(t.at("agent"), fmt.Sprintf("%q is not a valid agent name", r.Agent), config.AgentNameFix)
		}
	}
	f.errs = append(f.errs, r.CheckTable(t.at)...)
	if r.Everywhere {
		t.validateEverywhere(&r)
	}
	if config.IsAddressAgent(r.Agent) {
		r.Name = config.ResourceName(name)
		hasTimeouts := t.has("start") || t.has("stop") || t.has("monitor")
		if r.Name != name && hasTimeouts {
			t.fail(t.at(), "a virtual IP with its own timeouts needs a name",
				fmt.Sprintf("define [resources.NAME] with agent = %q and args = [%q], and put NAME in the line", r.Agent, name))
		}
		f.validateAddressResource(t, &r)
	}
	// Validate would miss a resource that is in no group.
	for _, p := range resourceKeys.check(&r, "", t.at) {
		f.errs = append(f.errs, p)
		f.suppressed[p.Headline] = true
	}
	return r
}

// validateAddressResource checks the address of a [resources.NAME].
func (f *fileReader) validateAddressResource(t table, r *config.Resource) {
	switch {
	case len(r.Args) == 1:
		for _, m := range config.AddressProblems(r.Args[0], r.Args[0]) {
			f.errs = append(f.errs, m.At(t.at("args")))
		}
	case len(r.Args) > 1:
		t.fail(t.at("args"), fmt.Sprintf("%s takes one argument, an address, not %d", r.Agent, len(r.Args)),
			fmt.Sprintf("use args = [%q]", r.Args[0]))
	default:
		if _, ok := r.ServiceAddress(); !ok {
			t.fail(t.at("agent"), fmt.Sprintf("%s needs an address", r.Agent),
				`use args = ["10.0.0.100/24"], or params = { ip = "10.0.0.100", cidr_netmask = "24" }`)
		}
	}
}

// withoutEmpty drops empty arguments, as a group's line does.
func withoutEmpty(args []string) []string {
	args = slices.DeleteFunc(args, func(a string) bool { return a == "" })
	if len(args) == 0 {
		return nil
	}
	return args
}

// timeoutKey is start or stop.
func timeoutKey(name string, field func(*config.Resource) (timeout *time.Duration, own bool)) row[config.Resource] {
	// A default that yields to a unit's own timeout counts as unset. In a file, the default would override that
	// timeout.
	at := func(r *config.Resource) *time.Duration {
		timeout, own := field(r)
		if own {
			return new(time.Duration)
		}
		return timeout
	}
	read := func(t table, key string) time.Duration { return t.timeout(key, "timeout") }
	write := func(d time.Duration) string { return settings{{"timeout", quoteDuration(d)}}.inline() }
	describe := func(d time.Duration) string {
		if d == 0 {
			return "default"
		}
		return d.String()
	}
	compare := func(a, b time.Duration) []string { return diffValue(name+" timeout", describe(a), describe(b)) }
	return valueKey(name, at, read, write).comparedBy(compare)
}

// timeout reads a duration, or the timeout of a table with the known keys.
func (t table) timeout(key string, known ...string) time.Duration {
	if _, ok := t.values[key].(map[string]any); !ok {
		return t.duration(key, 0)
	}
	sub, _ := t.subtable(key, "")
	sub.allowKeys(known...)
	return sub.duration("timeout", 0)
}

func (t table) readMonitor(r *config.Resource) {
	r.MonitorTimeout = t.timeout("monitor", "timeout", "interval")
	if _, ok := t.values["monitor"].(map[string]any); ok {
		sub, _ := t.subtable("monitor", "")
		r.MonitorInterval = sub.duration("interval", 0)
	}
}
