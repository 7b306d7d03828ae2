package ldirectord

import (
	"context"
	"errors"
	"testing"

	"haven/agents"
	"haven/agents/delay"
	"haven/agents/ipvs"
	"haven/config"
)

// unreadableTable stands for directors that cannot tell whether they are active.
type unreadableTable struct{ ipvs.Directors }

func (unreadableTable) Monitor(context.Context, config.ResourceID, bool) (bool, string, error) {
	return false, "", errors.New("cannot read the table")
}

func TestScriptDoesNotHideAnError(t *testing.T) {
	script := &delay.Dummy{Dir: t.TempDir()}
	a := &Agent{Directors: unreadableTable{}, Dir: t.TempDir(), Script: func() (agents.Agent, bool) { return script, true }}
	c := &agents.Call{Group: "web", Resource: config.Resource{Name: "ldirectord"}}
	if r := a.Monitor(t.Context(), c); r.Outcome != agents.Failed {
		t.Errorf("with a stopped script: %+v", r)
	}
	a.Start(t.Context(), c)
	if r := a.Monitor(t.Context(), c); r.Outcome != agents.Running {
		t.Errorf("with a running script: %+v", r)
	}
}
