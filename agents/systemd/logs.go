package systemd

import (
	"context"

	"haven/agents"
)

var _ agents.LogSource = (*Agent)(nil)

// Logs names the unit and its members, such as the service of a timer.
func (a *Agent) Logs(ctx context.Context, c *agents.Call) agents.Logs {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	t := a.units.session()
	defer t.close()
	logs := agents.Logs{Units: []string{a.unit}}
	_, members, _ := t.queryWithMembers(ctx, a.unit, c) // without an answer, the unit's own journal must do
	for _, m := range members {
		logs.Units = append(logs.Units, m.ID)
	}
	return logs
}

// describeEnd says how a unit's main process has ended, or returns "" if systemd knows of no end yet.
func (s state) describeEnd() string {
	switch {
	case s.Result == "oom-kill":
		return "the kernel has killed one of its processes for lack of memory"
	case s.ExecMainCode == 0:
		return ""
	}
	return describeExit(s.ExecMainCode, s.ExecMainStatus)
}
