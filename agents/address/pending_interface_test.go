package address

import (
	"context"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/test/support/namespace"
)

func TestInterfaceFromGroup(t *testing.T) {
	namespace.Need(t)
	a, c := New(), call("10.8.0.1/24/wg0")
	after := func(agent string) (lacks, warnings string) {
		c.Earlier = []config.Resource{{Name: agent, Agent: agent, Exclusive: agents.IsStorage(agent)}}
		return agents.WhatIsMissing(t.Context(), a, c),
			strings.Join(agentstest.Warnings(t, a, nil, &config.Group{Resources: []config.Resource{c.Earlier[0], c.Resource}}, 1), "\n")
	}
	if lacks, warnings := after("Filesystem"); !strings.Contains(lacks, "interface wg0 does not exist") || warnings != "" {
		t.Errorf("after storage: lacks %q, warns %q", lacks, warnings)
	}
	if lacks, warnings := after("wg-quick@wg1"); lacks != "" || !strings.Contains(warnings, "interface wg0 does not exist") {
		t.Errorf("a typo: lacks %q, warns %q", lacks, warnings)
	}
	if lacks, warnings := after("wg-quick@wg0"); lacks != "" || warnings != "" {
		t.Errorf("lacks %q, warns %q", lacks, warnings)
	}
	c.Purpose = agents.CheckIdle
	if r := a.Monitor(t.Context(), c); r != (agents.Report{Outcome: agents.Stopped}) {
		t.Errorf("a standby: %+v", r)
	}
	c.Purpose = agents.CheckHealth
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	want(t, agents.Failed, a.Start(short, c), "wg-quick@wg0 did not create it")
	namespace.Connect(t, "wg0", nil, namespace.NewHost(t), "v1", nil)
	want(t, agents.Running, a.Start(t.Context(), c), "")
}
