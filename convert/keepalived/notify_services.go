package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// convertNotifyServices deals with services that notify scripts start on the owner and stop on the standby,
// and that a check watches. Such a check tells nothing about a standby. So the service goes into the
// group's line, with that check, if the scripts do nothing that it may depend on. It returns the resources
// of such services, by their words.
func (r *reader) convertNotifyServices(g *group) map[string]config.Resource {
	first := g.routers[0].ranked()[0].node
	stopped, _ := g.unitsIn(first, backup, "stop")
	resources := map[string]config.Resource{}
	for _, unit := range stopped {
		tracks := g.tracks(first)
		at := slices.IndexFunc(tracks, func(t track) bool { return t.watches(unit.name) })
		if at < 0 {
			continue
		}
		t := tracks[at]
		if !g.onlyStarts(unit, t) {
			r.warn(t.place, fmt.Sprintf("%s monitors %s, which a notify script stops on the standby. A failure there causes no failover, as with keepalived",
				t.Name, unit.name), fmt.Sprintf("put %s and its dependencies in the line of %s, instead of using hooks and needs", unit.word, g.name))
			continue
		}

		resource, _ := config.ParseWord(unit.word)
		resource.Name = unit.word
		if t.check.Type == config.CheckExec {
			resource.Check = &config.ResourceCheck{HealthCheck: t.check.HealthCheck}
		}
		then := "restarts it there, and moves the group after three failures"
		if !t.restarts(unit.name) {
			resource.OnFailure = config.FailMove
			then = "moves the group"
		}
		resources[unit.word] = resource
		g.services = append(g.services, unit.word)
		for _, node := range g.routers[0].nodes() {
			g.dropScripts(node, unit.name, t)
		}
		r.warn(t.place, fmt.Sprintf(
			"notify scripts start and stop %s, so it is in the line of %s, and %s monitors it only on the owner. If it fails, Haven %s",
			unit.name, g.name, t.Name, then), "")
	}
	return resources
}

// unit is a service that a script starts or stops.
type unit struct{ name, word string }

// unitsIn returns the services to which a node's scripts for a state may apply one of the verbs. only is
// true if the scripts certainly do so, and do nothing else but log.
func (g *group) unitsIn(node string, to state, verbs ...string) (units []unit, only bool) {
	only = true
	for _, n := range g.notifiers(node, to) {
		commands, sure := n.commands()
		only = only && sure
		for _, words := range commands {
			verb, names := unitCommand(words)
			program := programName(words)
			if !slices.Contains(verbs, verb) || slices.Contains([]string{"docker", "podman", "supervisorctl", "monit"}, program) {
				only = only && (program == "exit" || slices.Contains(outputCommands, program))
				continue
			}
			for _, name := range names {
				u := unit{name: name, word: name}
				if program == "systemctl" {
					u.word = "systemd:" + name
				}
				if plainWord.MatchString(name) && !slices.Contains(units, u) {
					units = append(units, u)
				}
			}
		}
	}
	return units, only
}

// onlyStarts reports whether all nodes have the check, and start that service and no other when they become the owner.
func (g *group) onlyStarts(u unit, t track) bool {
	if isKeepalived(u.name) {
		return false
	}
	sameCheck := func(other track) bool { return checkKey(other.check) == checkKey(t.check) }
	for _, node := range g.routers[0].nodes() {
		started, only := g.unitsIn(node, master, "start", "restart")
		if !only || !slices.Equal(started, []unit{u}) || !slices.ContainsFunc(g.tracks(node), sameCheck) {
			return false
		}
	}
	return true
}

// dropScripts removes a node's check of a service that is now in the line, and the scripts that only start or stop it.
func (g *group) dropScripts(node, unit string, t track) {
	for _, other := range g.tracks(node) {
		if checkKey(other.check) == checkKey(t.check) {
			g.resourceTrackers = append(g.resourceTrackers, other.tracker)
		}
	}
	for _, i := range g.instancesOn(node) {
		i.notifiers = slices.DeleteFunc(i.notifiers, func(n notifier) bool {
			commands, sure := n.commands()
			return sure && !slices.ContainsFunc(commands, func(words []string) bool {
				_, names := unitCommand(words)
				return !slices.Equal(names, []string{unit}) && programName(words) != "exit"
			})
		})
	}
}

// commands returns what the check may run.
func (t track) commands() [][]string {
	if t.program == nil {
		return nil
	}
	all, _ := t.program.commands()
	return all
}

// watches reports whether the check names a service, other than in a message.
func (t track) watches(unit string) bool {
	names := func(word string) bool { return strings.TrimSuffix(word, ".service") == unit }
	if t.check.Type != config.CheckInterface && names(t.check.Subject) {
		return true
	}
	return slices.ContainsFunc(t.commands(), func(words []string) bool {
		_, units := unitCommand(words)
		name := programName(words)
		return slices.ContainsFunc(slices.Concat(words, units), names) && (name == "grep" || !slices.Contains(outputCommands, name))
	})
}

func (t track) restarts(unit string) bool {
	return slices.ContainsFunc(t.commands(), func(words []string) bool {
		verb, units := unitCommand(words)
		return (verb == "start" || verb == "restart") && slices.Contains(units, unit)
	})
}
