package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/config"
	"haven/convert/changeover"
	"haven/internal/network"
	"haven/internal/phrase"
	"haven/problem"
)

// routeKeys maps the keywords of virtual_routes to the parameters of a route.
var routeKeys = map[string]string{
	"to":     "to",
	"via":    "via",
	"gw":     "via",
	"dev":    "dev",
	"src":    "src",
	"table":  "table",
	"metric": "metric",
}

// keepalivedProtocols mark keepalived's routes and rules: 112 if keepalived was built before Linux 5.8.
var keepalivedProtocols = []int{18, 112}

// routeDefaults are options that the agent needs no word for.
var routeDefaults = []string{"table main", "metric 0", "scope link", "scope global", "scope universe", "proto static",
	"protocol static"}

// routeWord returns a line of virtual_routes as a resource, or "" if the agent cannot express the route.
func routeWord(words []string) string {
	p := map[string]string{}
	ipv6 := false
	for ; len(words) > 0; words = words[1:] {
		switch key := routeKeys[words[0]]; {
		case len(words) > 1 && slices.Contains(routeDefaults, words[0]+" "+words[1]):
			words = words[1:]
		case words[0] == "inet", words[0] == "inet6":
			ipv6 = words[0] == "inet6"
		case key != "" && len(words) > 1 && p[key] == "":
			p[key] = words[1]
			words = words[1:]
		case p["to"] == "":
			p["to"] = words[0]
		default:
			return ""
		}
	}
	if p["to"] == "default6" || p["to"] == "default" && ipv6 {
		p["to"] = "::/0"
	}
	return formatRoute(p)
}

// formatRoute returns the resource with these parameters, or "" if it is not valid.
func formatRoute(p map[string]string) string {
	if strings.Contains(p["to"], ":") && !strings.Contains(p["to"], "/") {
		p["to"] += "/128"
	}
	if p["src"] == "" && !strings.Contains(p["to"]+p["via"], ":") {
		p["src"] = "none" // keepalived lets the kernel choose; the agent would take the virtual IP
	}
	word := config.RouteAgent + "::" + p["to"] + "::" + cmp.Or(p["via"], p["dev"])
	for _, key := range []string{"dev", "src", "table", "metric"} {
		if p[key] != "" && (key != "dev" || p["via"] != "") {
			word += "::" + key + "=" + p[key]
		}
	}
	resource, _ := config.ParseWord(word)
	if _, err := config.ParseRoute(resource, nil); err != nil {
		return ""
	}
	return word
}

// route is a line of virtual_routes or virtual_rules.
type route struct {
	place problem.Place
	kind  string // route or rule
	words []string
}

// routeLines reads an instance's routes and rules.
func routeLines(s *statement, i *instance) (all []route) {
	for _, kind := range []string{"route", "rule"} {
		for _, line := range s.values("virtual_" + kind + "s") {
			x := route{place: line.place, kind: kind}
			for _, word := range line.words {
				if word != "no_track" {
					x.words = append(x.words, i.realInterface(word))
				}
			}
			all = append(all, x)
		}
	}
	return all
}

// convertRoutes returns the resources for the routes that all nodes of a group have, as far as the agent can express
// them. Hooks add and remove the other routes, and the rules.
func (r *reader) convertRoutes(g *group) (words []string) {
	for _, each := range g.routers {
		for _, i := range each.ranked() {
			var add, remove []notifier
			for _, x := range i.routes {
				word := routeWord(x.words)
				isMissingOn := func(other *instance) bool {
					return !slices.ContainsFunc(other.routes, func(y route) bool {
						return y.kind == x.kind && routeWord(y.words) == word
					})
				}
				if x.kind == "rule" && !slices.ContainsFunc(x.words, func(word string) bool { return matchesAny("priority pref* order", word) }) {
					r.warn(x.place, "a rule without a priority now comes just before the node's own rules, "+
						"whereas keepalived numbered such rules downwards from 16384",
						"if the order matters, add priority NUMBER and convert again")
				}
				if x.kind == "rule" || word == "" || slices.ContainsFunc(each, isMissingOn) {
					add = append(add, x.notifier(master, x.addVerb()))
					remove = slices.Insert(remove, 0, x.notifier(leaving, "del"))
					r.hookRoutes = append(r.hookRoutes, x)
				} else if !slices.Contains(words, word) {
					words = append(words, word)
				}
			}
			i.notifiers = slices.Concat(add, remove, i.notifiers)
		}
	}
	return words
}

// notifier returns the command of ip(8) with that verb. The command never replaces one of the node's own routes, and
// cannot remove one, because the command names Haven's route protocol.
func (x route) notifier(to state, verb string) notifier {
	argv := append([]string{"/usr/bin/env"}, x.command(verb, network.Protocol)...)
	return notifier{program: &program{place: x.place, argv: argv, user: "root"}, state: to}
}

func (x route) command(verb string, protocol int) []string {
	argv := []string{"ip", "-4", x.kind, verb}
	var words []string
	for _, word := range x.words {
		if word == "inet6" || word == "default6" || strings.Count(word, ":") > 1 {
			argv[1] = "-6"
		}
		switch word {
		case "inet", "inet6":
		case "gw":
			words = append(words, "via")
		case "default6":
			words = append(words, "default")
		default:
			words = append(words, word)
		}
	}
	if or := slices.Index(words, "or"); or > 1 && or < len(words)-1 { // via A or B
		words = slices.Concat(words[:or-2], words[or+2:],
			[]string{"nexthop", "via", words[or-1], "nexthop", "via", words[or+1]})
	}
	if !x.hasProtocol() {
		argv = append(argv, "protocol", strconv.Itoa(protocol))
	}
	return append(argv, words...)
}

// routeSteps returns a step that removes the copies with these protocols of the routes and rules that hooks add.
// afterwards returns the command for a node that has had one.
func (r *reader) routeSteps(s changeover.Step, protocols []int, afterwards func(route) string) []changeover.Step {
	for _, x := range r.hookRoutes {
		for _, protocol := range protocols {
			// Only the node that has had the group has the route, so the error "No such …" is expected on the other
			// nodes.
			line := fmt.Sprintf(`if err=$(%s 2>&1); then %s; else echo "$err" | grep 'No such'; fi`,
				phrase.Shell(x.command("del", protocol)...), afterwards(x))
			if !slices.Contains(s.Commands, line) && !x.hasProtocol() {
				s.Commands = append(s.Commands, line)
			}
		}
	}
	return []changeover.Step{s}
}

// adoptRoutes returns the step that puts keepalived's routes and rules in the care of the stop hook. The start hook
// has not added them, because an adoption runs no hook.
func (r *reader) adoptRoutes(nodes []string) []changeover.Step {
	s := changeover.Step{
		Description: "Replace keepalived's routes and rules by Haven's own copies, so that the stop hook can remove them.",
		Nodes:       nodes,
		Impact:      "Each route and rule is missing for a few milliseconds.",
	}
	return r.routeSteps(s, keepalivedProtocols, func(x route) string { return phrase.Shell(x.command(x.addVerb(), network.Protocol)...) })
}

// removeRoutes returns the step of the rollback that removes the routes and rules that hooks add.
func (r *reader) removeRoutes(nodes []string) []changeover.Step {
	s := changeover.Step{Description: "Remove Haven's copies of the routes and rules that hooks add.", Nodes: nodes}
	return r.routeSteps(s, []int{network.Protocol}, func(route) string { return "echo removed" })
}

func (x route) addVerb() string {
	if x.kind == "rule" {
		return "add"
	}
	return "prepend"
}

func (x route) hasProtocol() bool {
	return slices.Contains(x.words, "proto") || slices.Contains(x.words, "protocol")
}
