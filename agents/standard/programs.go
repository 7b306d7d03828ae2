package standard

import (
	"cmp"
	"errors"
	"fmt"
	"os/user"
	"slices"

	"haven/config"
	"haven/config/haventoml"
	"haven/internal/process"
	"haven/problem"
)

// hookWarnings returns a warning for each hook that a node could not run. An empty node stands for any.
func hookWarnings(l *haventoml.Loaded, node string) problem.List {
	var warnings problem.List
	for _, g := range l.Cluster.Groups {
		if !g.Hooks.Any() || node != "" && !slices.Contains(g.Nodes, node) {
			continue
		}
		warn := func(key, headline, fix string) {
			warnings = append(warnings, problem.Problem{
				Code:     config.Unusable,
				Place:    l.At("groups", g.Name, "hooks", key),
				Level:    problem.Warn,
				Headline: headline,
				Fix:      fix,
			})
		}
		if isUnknownUser(g.Hooks.User) {
			headline := fmt.Sprintf("the hooks of group %q will fail: there is no user %s on this node", g.Name, g.Hooks.User)
			warn("user", headline, "add that user on every node")
		}
		for _, hook := range config.AllHooks {
			if command := g.Hooks.Command(hook); command != nil {
				if _, reason := process.WhyNotRunnableAs(command[0], g.Hooks.User); reason != "" {
					warn(string(hook), fmt.Sprintf("hook %s of group %q will fail: %s", hook, g.Name, reason), "install that executable on "+
						"every node of the group")
				}
			}
		}
	}
	return warnings
}

// checkWarnings returns a warning for each check whose program a node could not run. An empty node stands for any.
func checkWarnings(l *haventoml.Loaded, node string) problem.List {
	var warnings problem.List
	runsHere := l.Cluster.CheckFilter(node)
	for _, s := range l.Cluster.Checks {
		if s.Type != config.CheckExec || len(s.Command) == 0 {
			continue
		}
		if node != "" && !runsHere(&s) {
			continue
		}
		key := "command"
		_, reason := process.WhyNotRunnableAs(s.Command[0], cmp.Or(s.User, "nobody"))
		if reason == "" && isUnknownUser(s.User) {
			key = "user"
			reason = "there is no user " + s.User + " on this node"
		}
		if reason != "" {
			warnings = append(warnings, problem.Problem{
				Place:    l.At("checks", s.Name, key),
				Headline: fmt.Sprintf("check %q will fail: %s", s.Name, reason),
				Fix:      "correct this before starting Haven here: groups that need the check will move off this node",
				Code:     config.Unusable, Level: problem.Warn,
			})
		}
	}
	return warnings
}

// isUnknownUser reports whether a user is missing on this node. It returns false for an empty name.
func isUnknownUser(name string) bool {
	if name == "" {
		return false
	}
	_, err := user.Lookup(name)
	return errors.As(err, new(user.UnknownUserError))
}
