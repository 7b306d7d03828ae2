package cli

import (
	"cmp"
	"fmt"
	"strings"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// printOverrides shows what the accepted requests have set or cleared. Their results say only where the groups run.
func (env *Env) printOverrides(before api.Status, requests []api.Request, accepted []api.RequestResult) {
	for i, req := range requests {
		if accepted[i].Code != api.CodeOK || accepted[i].Unchanged {
			continue
		}
		req.Node = cmp.Or(accepted[i].Node, req.Node)
		if text := describeOverride(before, req); text != "" {
			env.PrintStep(text)
		}
	}
}

// describeOverride returns "" for a request whose result needs no further explanation.
func describeOverride(before api.Status, req api.Request) string {
	switch {
	case req.Verb == api.RequestBan:
		return fmt.Sprintf("%s is banned from %s; undo: %s", req.Group, req.Node, req.Undo())
	case req.Verb == api.RequestMove && req.For > 0:
		return fmt.Sprintf("%s now prefers %s for %s; undo: %s", req.Group, req.Node, phrase.Duration(req.For), req.Undo())
	case req.Verb == api.RequestMove:
		return fmt.Sprintf("%s now prefers %s; undo: %s", req.Group, req.Node, req.Undo())
	case req.Verb == api.RequestClear:
		return describeCleared(before, req)
	case req.Verb == api.RequestCleanup:
		return fmt.Sprintf("reset the fail counts of %s%s", strings.TrimSuffix(req.Group+"/"+req.Resource, "/"), phrase.On(req.Node))
	case req.UntilReboot:
		return fmt.Sprintf("%s stays in standby until it reboots", req.Node)
	}
	return ""
}

// describeCleared lists the move and the bans that a RequestClear removes.
func describeCleared(before api.Status, req api.Request) string {
	g, _, err := FindGroup(before, req.Group)
	if err != nil {
		return ""
	}
	var lines []string
	if g.Moved != "" && (req.Node == "" || req.Node == g.Moved) {
		lines = append(lines, fmt.Sprintf("cleared the move of %s to %s", g.Name, g.Moved))
	}
	for _, ban := range g.Bans {
		if req.Node == "" || req.Node == ban.Node {
			lines = append(lines, fmt.Sprintf("cleared the ban of %s from %s", g.Name, ban.Node))
		}
	}
	return strings.Join(lines, "\n")
}
