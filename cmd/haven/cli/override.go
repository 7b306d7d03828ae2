package cli

import (
	"cmp"
	"fmt"
	"strings"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// printOverrides shows what the accepted orders have set or cleared. Their results say only where the groups run.
func (env *Env) printOverrides(before api.Status, orders []api.Order, accepted []api.OrderResult) {
	for i, o := range orders {
		if accepted[i].Code != api.CodeOK || accepted[i].Unchanged {
			continue
		}
		o.Node = cmp.Or(accepted[i].Node, o.Node)
		if text := describeOverride(before, o); text != "" {
			env.PrintStep(text)
		}
	}
}

// describeOverride returns "" for an order whose result says it all.
func describeOverride(before api.Status, o api.Order) string {
	switch {
	case o.Verb == api.OrderBan:
		return fmt.Sprintf("%s is banned from %s; undo: %s", o.Group, o.Node, o.Undo())
	case o.Verb == api.OrderMove && o.For > 0:
		return fmt.Sprintf("%s now prefers %s for %s; undo: %s", o.Group, o.Node, phrase.Duration(o.For), o.Undo())
	case o.Verb == api.OrderMove:
		return fmt.Sprintf("%s now prefers %s until cleared; undo: %s", o.Group, o.Node, o.Undo())
	case o.Verb == api.OrderClear:
		return describeCleared(before, o)
	case o.Verb == api.OrderCleanup:
		return fmt.Sprintf("reset the fail counts of %s%s", strings.TrimSuffix(o.Group+"/"+o.Resource, "/"), phrase.On(o.Node))
	case o.UntilReboot:
		return fmt.Sprintf("%s stays in standby until it reboots", o.Node)
	}
	return ""
}

// describeCleared lists the move and the bans that an OrderClear removes.
func describeCleared(before api.Status, o api.Order) string {
	g, _, err := FindGroup(before, o.Group)
	if err != nil {
		return ""
	}
	var lines []string
	if g.Moved != "" && (o.Node == "" || o.Node == g.Moved) {
		lines = append(lines, fmt.Sprintf("cleared the move of %s to %s", g.Name, g.Moved))
	}
	for _, ban := range g.Bans {
		if o.Node == "" || o.Node == ban.Node {
			lines = append(lines, fmt.Sprintf("cleared the ban of %s from %s", g.Name, ban.Node))
		}
	}
	return strings.Join(lines, "\n")
}
