package fencing

import (
	"testing"

	"haven/cluster/protocol"
	"haven/config"
)

func TestQueryPower(t *testing.T) {
	const on, off, broken = exitOK, exitOff, 1
	at := func(agent string, level int) config.FenceDevice {
		return config.FenceDevice{Name: agent, Agent: agent, Level: level, Targets: []string{"n1"}, Params: map[string]string{"ip": agent}}
	}
	one := []config.FenceDevice{at("fence_a", 1)}
	oneLevel := []config.FenceDevice{at("fence_a", 1), at("fence_b", 1)}
	twoLevels := []config.FenceDevice{at("fence_a", 1), at("fence_b", 2)}
	for _, c := range []struct {
		name    string
		devices []config.FenceDevice
		a, b    int // what the two agents exit with
		want    bool
	}{
		{"off", one, off, off, true},
		{"on", one, on, off, false},
		{"an error", one, broken, off, false},
		{"one of two power supplies", oneLevel, off, on, false},
		{"both power supplies", oneLevel, off, off, true},
		{"the second level knows", twoLevels, broken, off, true},
		{"a level that needs an operator", []config.FenceDevice{at("fence_a", 1), at(config.FenceManual, 1)}, off, off, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			agents := newFakeAgents(t)
			agents.Do = func(made call) answer {
				if made.action != "status" {
					t.Errorf("the query has called %v", made)
				}
				return answer{exit: map[string]int{"fence_a": c.a, "fence_b": c.b}[made.agent]}
			}
			agents.QueryPower(protocol.QueryPower{ID: 7, Target: "n1", Devices: c.devices})
			if got := <-agents.results; got.ID != 7 || got.Off != c.want || got.Reason == "" {
				t.Errorf("got %+v, want Off = %v and a reason", got, c.want)
			}
		})
	}
}

func TestQueryPowerAsksNoDeviceForAnotherMachine(t *testing.T) {
	device := config.FenceDevice{
		Name: "pdu", Agent: "fence_a", Level: 1, Targets: []string{"n1", "n2"},
		Params: map[string]string{"ip": "pdu"}, Ports: map[string]string{"n1": "3", "n2": "3"},
	}
	agents := newFakeAgents(t)
	agents.Do = func(call) answer { return answer{exit: exitOff} }
	agents.QueryPower(protocol.QueryPower{ID: 7, Target: "n1", Devices: []config.FenceDevice{device}})
	if got := <-agents.results; got.Off {
		t.Errorf("an outlet that is given for two nodes has counted as a proof: %+v", got)
	}
}
