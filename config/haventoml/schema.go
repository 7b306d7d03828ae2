package haventoml

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/config"
	"haven/config/internal/ipvstext"
)

// This file joins the tables of keys.go into one tree, for package editor. The tree adds what the tables leave to their
// readers: how the tables nest, their short forms, and the types of the custom keys.

// Kind says how a value is typed on a command line.
type Kind int

// The kinds of values.
const (
	KindText    Kind = iota
	KindLiteral      // a number or a boolean, if the text looks like one
	KindList         // members with commas between them
	KindCommand      // a program and its arguments, with spaces between them
	KindTable        // a table, which has keys but no value
)

// Schema describes a key of haven.toml, and the keys below it.
type Schema struct {
	Name    string
	Kind    Kind
	Choices []string // the valid values, if they are few
	Value   string   // as TOML: what applies if the file does not set the key; empty: nothing

	Keys []Schema
	// Entry describes the keys whose names the operator chooses. The members of a list count as such.
	Entry *Schema
	// Short is the key that a plain value stands for: web = "LINE" means web = { line = "LINE" }.
	Short string
	// Enables means that the table has an effect even if it is empty.
	Enables bool
	// DefaultsToAll means that the list has all possible members unless it is set.
	DefaultsToAll bool
}

var booleans = []string{"true", "false"}

func (f field[T, V]) describe(v *T) Schema {
	s := Schema{Name: f.name, Choices: f.choices, Value: f.toml(*f.at(v))}
	if (f.zeroUnset || f.skipZero) && f.isZero(*f.at(v)) {
		s.Value = ""
	}
	switch value := any(*f.at(v)).(type) {
	case bool, int, uint32:
		s.Kind = KindLiteral
	case []string, []netip.Addr:
		s.Kind = KindList
	case map[string]string:
		return Schema{Name: f.name, Kind: KindTable, Entry: new(Schema)}
	case netip.Addr:
		if !value.IsValid() {
			s.Value = ""
		}
	}
	if f.isCommand {
		s.Kind = KindCommand
	}
	return s
}

func (c custom[T]) describe(v *T) Schema {
	return Schema{Name: c.name, Kind: c.kind, Value: c.write(v)}
}

// describe returns the table with the values of v. Each of refined replaces the key of its name, or is added.
func (s section[T]) describe(name string, v *T, refined ...Schema) Schema {
	keys := mapSlice(s, func(r row[T]) Schema { return r.describe(v) })
	for _, key := range refined {
		if i := slices.Index(s.names(), key.Name); i >= 0 {
			keys[i] = key
		} else {
			keys = append(keys, key)
		}
	}
	return tableOf(name, keys...)
}

func tableOf(name string, keys ...Schema) Schema {
	return Schema{Name: name, Kind: KindTable, Keys: keys}
}

// entriesOf describes a table or list of named entries.
func entriesOf[T any](name string, kind Kind, entries []T, describe func(T) Schema) Schema {
	var zero T
	return Schema{Name: name, Kind: kind, Keys: mapSlice(entries, describe), Entry: new(describe(zero).withoutValues())}
}

func (s Schema) withoutValues() Schema {
	s.Value = ""
	s.Keys = mapSlice(s.Keys, Schema.withoutValues)
	return s
}

// shortFor lets a plain value stand for one of the table's keys.
func (s Schema) shortFor(name string) Schema {
	key, _ := s.Find(name)
	s.Short = name
	s.Kind = key.Kind
	s.Choices = key.Choices
	return s
}

// enabling marks a table whose presence enables something. While that is disabled, its keys have no values.
func (s Schema) enabling(enabled bool) Schema {
	s.Enables = true
	if !enabled {
		return s.withoutValues()
	}
	return s
}

// Find returns the one of Keys with that name.
func (s Schema) Find(name string) (Schema, bool) {
	i := slices.IndexFunc(s.Keys, func(key Schema) bool { return key.Name == name })
	if i < 0 {
		return Schema{}, false
	}
	return s.Keys[i], true
}

func booleanSchema(name string, value bool) Schema {
	return Schema{Name: name, Kind: KindLiteral, Choices: booleans, Value: strconv.FormatBool(value)}
}

func durationSchema(name string, value time.Duration) Schema {
	if value == 0 {
		return Schema{Name: name}
	}
	return Schema{Name: name, Value: quoteDuration(value)}
}

func choiceSchema[V ~string](name string, value V, choices []V) Schema {
	return Schema{Name: name, Choices: mapSlice(choices, sprint[V]), Value: quoted(value)}
}

func subsetSchema(name string, all []string) Schema {
	return Schema{Name: name, Kind: KindList, Choices: all, Value: quoteList(all), DefaultsToAll: true}
}

// Describe returns the schema of the whole file, with the values of c.
func Describe(c *config.Cluster) Schema {
	var nodes []string
	for _, n := range c.Nodes {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	checks, _ := splitChecks(c)
	return clusterKeys.describe("", c,
		durationSchema("storage_timeout", config.DefaultStorageTimeout),
		booleanSchema("auto_failback", false),
		quorumKeys.describe("quorum", c),
		watchdogKeys.describe("watchdog", &c.Watchdog, durationSchema("stop_time", config.MinStopTime)).enabling(c.Watchdog.Mode != ""),
		entriesOf("fencing", KindTable, c.Fencing, deviceSchema),
		entriesOf("alerts", KindTable, c.Alerts, alertSchema),
		entriesOf("nodes", KindTable, c.Nodes, func(n config.Node) Schema { return nodeKeys.describe(n.Name, &n).shortFor("addresses") }),
		entriesOf("groups", KindTable, c.Groups, groupSchema),
		entriesOf("resources", KindTable, resourcesByWord(c), resourceSchema),
		entriesOf("checks", KindTable, checks, func(check config.ServiceCheck) Schema {
			return serviceCheckSchema(check, subsetSchema("nodes", nodes))
		}),
		entriesOf("ipvs", KindTable, c.Directors, directorSchema),
	)
}

func deviceSchema(d config.FenceDevice) Schema {
	return deviceKeys.describe(d.Name, &d, tableOf("monitor", durationSchema("interval", d.MonitorInterval)))
}

func alertSchema(a config.Alert) Schema {
	return alertKeys.describe(a.Name, &a, subsetSchema("events", mapSlice(config.AlertKinds, sprint[config.AlertKind])))
}

func groupSchema(g config.Group) Schema {
	weight := Schema{Name: "weight", Kind: KindLiteral}
	need := tableOf("", Schema{Name: "check"}, weight, booleanSchema("strict", false)).shortFor("check")
	apart := tableOf("", Schema{Name: "group"}, weight).shortFor("group")
	if g.Hooks.Any() {
		g.Hooks.User = cmp.Or(g.Hooks.User, "root")
		g.Hooks.Timeout = g.Hooks.EffectiveTimeout()
	}
	return groupKeys.describe(g.Name, asWritten(&g),
		subsetSchema("nodes", g.Nodes),
		Schema{Name: "needs", Kind: KindList, Entry: new(need.withoutValues())},
		Schema{Name: "apart", Kind: KindList, Entry: &apart},
		Schema{Name: "split_brain", Choices: []string{"accepted"}},
		groupHookKeys.describe("hooks", &g.Hooks),
	).shortFor("line")
}

// resourcesByWord returns the resources that can have a [resources.NAME], each under that name.
func resourcesByWord(c *config.Cluster) (all []config.Resource) {
	for _, g := range c.Groups {
		for i, word := range g.ResourceWords() {
			if i < len(g.Resources) && isResourceName(word) {
				r := g.Resources[i]
				r.Name = word
				all = append(all, r)
			}
		}
	}
	_, everywhere := splitChecks(c)
	for _, s := range everywhere {
		all = append(all, s.Resource())
	}
	return all
}

// resourceCheckSchema describes the check of a resource.
func resourceCheckSchema(check config.ServiceCheck) Schema {
	return serviceCheckSchema(check).shortFor("type")
}

// absentCheckSchema is shared by all resources without a check. It is the largest part of their schema.
var absentCheckSchema = sync.OnceValue(func() Schema {
	return resourceCheckSchema(config.ServiceCheck{Name: "check"}).enabling(false)
})

func resourceSchema(r config.Resource) Schema {
	check := absentCheckSchema()
	if r.Check != nil {
		check = resourceCheckSchema(*asServiceCheck(r.Check, "check")).enabling(true)
	}
	if r.Agent != r.Name { // agent and args are in the file, or the name is an address
		r.Agent = ""
		r.Args = nil
	}
	return resourceKeys.describe(r.Name, &r,
		tableOf("start", durationSchema("timeout", r.StartTimeout)).shortFor("timeout"),
		tableOf("stop", durationSchema("timeout", r.StopTimeout)).shortFor("timeout"),
		tableOf("monitor",
			durationSchema("interval", r.MonitorInterval),
			durationSchema("timeout", r.MonitorTimeout),
		).shortFor("timeout"),
		check,
	)
}

func checkSchema(name string, c *config.HealthCheck, types []config.CheckType) Schema {
	pages := entriesOf("also", KindList, c.Also, func(p config.Page) Schema { return pageKeys.describe(p.Path, &p) })
	s := checkKeys.describe(name, c, choiceSchema("type", c.Type, types), pages)
	for i, key := range s.Keys {
		isServersPort := key.Name == "port" && c.Port == 0
		if !c.Type.HasKey(key.Name) || isServersPort {
			s.Keys[i].Value = ""
		}
	}
	return s
}

// serviceCheckSchema describes a check of this node. own are the keys that only [checks.NAME] has.
func serviceCheckSchema(c config.ServiceCheck, own ...Schema) Schema {
	s := checkSchema(c.Name, &c.HealthCheck, slices.Concat(config.CheckTypes, config.NodeCheckTypes))
	for _, subject := range config.NodeCheckTypes {
		s.Keys = append(s.Keys, subjectKey(subject).describe(&c))
	}
	s.Keys = append(s.Keys, own...)
	return s
}

func directorSchema(d config.Director) Schema {
	fallback := serverSchema(orZero(d.Fallback)).enabling(d.Fallback != nil)
	fallback.Name = "fallback"

	id := Schema{Name: "id", Kind: KindLiteral, Value: strconv.Itoa(orZero(d.Sync).ID)}
	sync := tableOf("sync", Schema{Name: "interface"}, id).shortFor("interface").enabling(d.Sync != nil)
	sync.Kind = KindLiteral // sync may also be true
	sync.Choices = booleans

	return directorKeys.describe(d.Name, &d, fallback, sync,
		choiceSchema("protocol", "tcp", ipvstext.Protocols),
		choiceSchema("forward", config.DefaultForward, ipvstext.Forwards),
		entriesOf("servers", KindList, d.Servers, serverSchema),
		checkSchema("check", &d.Check, config.CheckTypes).shortFor("type"),
		idleKeys.describe("timeouts", &d.Timeouts),
		hookKeys.describe("hooks", &d.Hooks),
	)
}

func serverSchema(s config.RealServer) Schema {
	check := checkSchema("check", new(orZero(s.Check)), config.CheckTypes).shortFor("type").enabling(s.Check != nil)
	return serverKeys.describe(s.String(), &s, check).shortFor("address")
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
