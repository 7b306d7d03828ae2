package exec

import (
	"context"

	"haven/agents"
)

var _ agents.LogSource = (*Agent)(nil)

// Logs returns the end of the command's output.
func (a *Agent) Logs(_ context.Context, c *agents.Call) agents.Logs {
	d, err := a.parseDefinition(c.Group, c.Resource)
	if err != nil {
		return agents.Logs{}
	}
	return agents.Logs{Text: readEnd(d.log, 0, agents.MaxLogSize)}
}
