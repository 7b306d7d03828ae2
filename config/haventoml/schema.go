package haventoml

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"haven/config"
	"haven/config/internal/ipvstext"
)

// This file joins the tables of keys.go into one tree, for Key and Set. It adds what the tables leave to their
// readers: how they nest, their short forms, and the types of the custom keys.

// kind says how a value is typed on a command line.
type kind int

const (
	kindText    kind = iota
	kindLiteral      // a number or a boolean, if it looks like one
	kindList         // members with commas between them
	kindCommand      // a program and its arguments, with spaces between them
	kindTable        // it has only keys
)

// schema describes a key of haven.toml, and the keys below it.
type schema struct {
	name    string
	kind    kind
	choices []string
	value   string // as TOML: what applies if the file does not set it; empty: nothing

	keys []schema
	// entry describes the keys whose names the operator chooses. The members of a list count as such.
	entry *schema
	// short is the key that a plain value stands for: web = "LINE" means web = { line = "LINE" }.
	short string
	// enables means that the table has an effect even if it is empty.
	enables bool
	// defaultsToAll means that the list has all possible members unless it is set.
	defaultsToAll bool
}

var booleans = []string{"true", "false"}

func (f field[T, V]) describe(v *T) schema {
	s := schema{name: f.name, choices: f.choices, value: f.toml(*f.at(v))}
	if (f.zeroUnset || f.skipZero) && f.isZero(*f.at(v)) {
		s.value = ""
	}
	switch value := any(*f.at(v)).(type) {
	case bool, int, uint32:
		s.kind = kindLiteral
	case []string, []netip.Addr:
		s.kind = kindList
	case map[string]string:
		return schema{name: f.name, kind: kindTable, entry: new(schema)}
	case netip.Addr:
		if !value.IsValid() {
			s.value = ""
		}
	}
	if f.isCommand {
		s.kind = kindCommand
	}
	return s
}

func (c custom[T]) describe(v *T) schema {
	return schema{name: c.name, kind: c.kind, value: c.write(v)}
}

func (k typedKey) describe(c *config.HealthCheck) schema {
	s := k.row.describe(c)
	isServersPort := s.name == "port" && c.Port == 0
	if !slices.Contains(k.types, c.Type) || isServersPort {
		s.value = ""
	}
	return s
}

// describe returns the table with the values of v. Each of refined replaces the key of its name, or is added.
func (s section[T]) describe(name string, v *T, refined ...schema) schema {
	keys := mapSlice(s, func(r row[T]) schema { return r.describe(v) })
	for _, key := range refined {
		if i := slices.Index(s.names(), key.name); i >= 0 {
			keys[i] = key
		} else {
			keys = append(keys, key)
		}
	}
	return tableOf(name, keys...)
}

func tableOf(name string, keys ...schema) schema {
	return schema{name: name, kind: kindTable, keys: keys}
}

// entriesOf describes a table or list of named entries.
func entriesOf[T any](name string, kind kind, entries []T, describe func(T) schema) schema {
	var zero T
	return schema{name: name, kind: kind, keys: mapSlice(entries, describe), entry: new(describe(zero).withoutValues())}
}

func (s schema) withoutValues() schema {
	s.value = ""
	s.keys = mapSlice(s.keys, schema.withoutValues)
	return s
}

// shortFor lets a plain value stand for one of the table's keys.
func (s schema) shortFor(name string) schema {
	key, _ := s.key(name)
	s.short = name
	s.kind = key.kind
	s.choices = key.choices
	return s
}

// enabling marks a table whose presence enables something. While that is disabled, its keys have no values.
func (s schema) enabling(enabled bool) schema {
	s.enables = true
	if !enabled {
		return s.withoutValues()
	}
	return s
}

func (s schema) key(name string) (schema, bool) {
	i := slices.IndexFunc(s.keys, func(key schema) bool { return key.name == name })
	if i < 0 {
		return schema{}, false
	}
	return s.keys[i], true
}

func booleanSchema(name string, value bool) schema {
	return schema{name: name, kind: kindLiteral, choices: booleans, value: strconv.FormatBool(value)}
}

func durationSchema(name string, value time.Duration) schema {
	if value == 0 {
		return schema{name: name}
	}
	return schema{name: name, value: quoteDuration(value)}
}

func choiceSchema[V ~string](name string, value V, choices []V) schema {
	return schema{name: name, choices: mapSlice(choices, sprint[V]), value: quoted(value)}
}

func subsetSchema(name string, all []string) schema {
	return schema{name: name, kind: kindList, choices: all, value: quoteList(all), defaultsToAll: true}
}

// clusterSchema describes the whole file, with the values of c.
func clusterSchema(c *config.Cluster) schema {
	var nodes []string
	for _, n := range c.Nodes {
		if !n.Witness {
			nodes = append(nodes, n.Name)
		}
	}
	return clusterKeys.describe("", c,
		booleanSchema("auto_failback", false),
		quorumKeys.describe("quorum", c),
		watchdogKeys.describe("watchdog", &c.Watchdog, durationSchema("stop_time", config.MinStopTime)).enabling(c.Watchdog.Mode != ""),
		entriesOf("fencing", kindTable, c.Fencing, deviceSchema),
		entriesOf("alerts", kindTable, c.Alerts, alertSchema),
		entriesOf("nodes", kindTable, c.Nodes, func(n config.Node) schema { return nodeKeys.describe(n.Name, &n).shortFor("addresses") }),
		entriesOf("groups", kindTable, c.Groups, groupSchema),
		entriesOf("resources", kindTable, resourcesByWord(c), resourceSchema),
		entriesOf("checks", kindTable, c.Checks, func(check config.ServiceCheck) schema {
			return serviceCheckSchema(check, subsetSchema("nodes", nodes), booleanSchema("everywhere", false))
		}),
		entriesOf("ipvs", kindTable, c.Directors, directorSchema),
	)
}

func deviceSchema(d config.FenceDevice) schema {
	return deviceKeys.describe(d.Name, &d, tableOf("monitor", durationSchema("interval", d.MonitorInterval)))
}

func alertSchema(a config.Alert) schema {
	return alertKeys.describe(a.Name, &a, subsetSchema("events", mapSlice(config.AlertKinds, sprint[config.AlertKind])))
}

func groupSchema(g config.Group) schema {
	weight := schema{name: "weight", kind: kindLiteral}
	need := tableOf("", schema{name: "check"}, weight, booleanSchema("strict", false)).shortFor("check")
	apart := tableOf("", schema{name: "group"}, weight).shortFor("group")
	if g.Hooks.Any() {
		g.Hooks.User = cmp.Or(g.Hooks.User, "root")
		g.Hooks.Timeout = g.Hooks.EffectiveTimeout()
	}
	return groupKeys.describe(g.Name, &g,
		subsetSchema("nodes", g.Nodes),
		schema{name: "needs", kind: kindList, entry: new(need.withoutValues())},
		schema{name: "apart", kind: kindList, entry: &apart},
		schema{name: "split_brain", choices: []string{"accepted"}},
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
	return all
}

func resourceSchema(r config.Resource) schema {
	check := config.ServiceCheck{Name: "check"}
	if r.Check != nil {
		check = *asServiceCheck(r.Check, "check")
	}
	if r.Agent != r.Name { // they are in the file, or the name is an address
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
		serviceCheckSchema(check).shortFor("type").enabling(r.Check != nil),
	)
}

func checkSchema(name string, c *config.HealthCheck, types []config.CheckType) schema {
	pages := entriesOf("also", kindList, c.Also, func(p config.Page) schema { return pageKeys.describe(p.Path, &p) })
	return checkKeys.describe(name, c, choiceSchema("type", c.Type, types), pages)
}

// serviceCheckSchema describes a check of this node. own are the keys that only [checks.NAME] has.
func serviceCheckSchema(c config.ServiceCheck, own ...schema) schema {
	s := checkSchema(c.Name, &c.HealthCheck, slices.Concat(config.CheckTypes, config.NodeCheckTypes))
	for _, subject := range config.NodeCheckTypes {
		s.keys = append(s.keys, subjectKey(subject).describe(&c))
	}
	s.keys = append(s.keys, own...)
	return s
}

func directorSchema(d config.Director) schema {
	fallback := serverSchema(orZero(d.Fallback)).enabling(d.Fallback != nil)
	fallback.name = "fallback"

	id := schema{name: "id", kind: kindLiteral, value: strconv.Itoa(orZero(d.Sync).ID)}
	sync := tableOf("sync", schema{name: "interface"}, id).shortFor("interface").enabling(d.Sync != nil)
	sync.kind = kindLiteral // it may also be true
	sync.choices = booleans

	return directorKeys.describe(d.Name, &d, fallback, sync,
		choiceSchema("protocol", "tcp", ipvstext.Protocols),
		choiceSchema("forward", config.DefaultForward, ipvstext.Forwards),
		entriesOf("servers", kindList, d.Servers, serverSchema),
		checkSchema("check", &d.Check, config.CheckTypes).shortFor("type"),
		idleKeys.describe("timeouts", &d.Timeouts),
		hookKeys.describe("hooks", &d.Hooks),
	)
}

func serverSchema(s config.RealServer) schema {
	check := checkSchema("check", new(orZero(s.Check)), config.CheckTypes).shortFor("type").enabling(s.Check != nil)
	return serverKeys.describe(s.String(), &s, check).shortFor("address")
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}
	return value
}
