package cli

import (
	"context"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/control/health"
)

// A command that would leave a group without a node says so before it acts, always in the same words.

// OutageWarning returns the warning about the groups that the orders would leave without a node, with a
// newline; "" if there are none.
func OutageWarning(s api.Status, orders ...api.Order) string {
	var groups []string
	for i := range orders {
		groups = append(groups, health.WouldStop(s, orders, i)...)
	}
	if len(groups) == 0 {
		return ""
	}
	slices.Sort(groups)
	return api.StrandedText(slices.Compact(groups)) + "\n"
}

// ConfirmOutage asks for confirmation if the orders would leave a group without a node.
func (env *Env) ConfirmOutage(ctx context.Context, f ForceFlags, s api.Status, orders ...api.Order) error {
	if text := OutageWarning(s, orders...); text != "" {
		return env.confirmUnless(ctx, f.yes || f.Force, "--yes", "yes", strings.TrimSpace(text))
	}
	return nil
}
