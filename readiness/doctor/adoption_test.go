package doctor

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
	scriptagent "haven/agents/script"
	"haven/config"
	"haven/control"
	"haven/problem"
)

// probeScripts probes a group of the init scripts "first" and "second" on a node. They have these bodies.
func probeScripts(t *testing.T, node string, bodies [2]string) (*Machine, control.Diagnosis) {
	t.Helper()
	dir := t.TempDir()
	g := config.Group{Name: "web", Nodes: []string{"n1", "n2"}}
	for i, name := range []string{"first", "second"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+bodies[i]+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		g.Resources = append(g.Resources, config.Resource{Name: name, Agent: name})
	}
	m := &Machine{Node: node, Cluster: &config.Cluster{Groups: []config.Group{g}}}
	m.LookUpAgents(agents.NewRegistry(agents.Options{InitDir: dir, ResourceDirs: []string{t.TempDir()}, Script: new(scriptagent.Scripts).New}))
	d := control.Diagnosis{Node: node, Facts: map[string]string{}}
	m.ProbeResources(t.Context(), d.Facts)
	return m, d
}

func TestCheckAdoption(t *testing.T) {
	const running, stopped, failed, noStatus = "exit 0", "exit 3", "echo unknown; exit 4", "echo Usage; exit 1"
	for _, test := range []struct {
		name   string
		n1, n2 [2]string
		want   string
	}{
		{"all on one node", [2]string{stopped, failed}, [2]string{running, running}, ""},
		{"nowhere", [2]string{stopped, stopped}, [2]string{stopped, stopped}, ""},
		{"a script has no status", [2]string{running, noStatus}, [2]string{stopped, noStatus}, ""},
		{"a status always says stopped", [2]string{stopped, stopped}, [2]string{running, stopped}, "only partially running on n2: second"},
		{"a status fails", [2]string{running, failed}, [2]string{stopped, failed}, "exit code 4"},
		{"a status always says running", [2]string{stopped, running}, [2]string{running, running}, "n1 reports second as running"},
		{"on both nodes", [2]string{running, running}, [2]string{running, running}, "running on both n1 and n2"},
	} {
		t.Run(test.name, func(t *testing.T) {
			m, n1 := probeScripts(t, "n1", test.n1)
			_, n2 := probeScripts(t, "n2", test.n2)
			found := m.CheckAdoption([]control.Diagnosis{n1, n2})
			if len(found) == 0 && test.want == "" {
				return
			}
			if test.want == "" || len(found) != 1 || found[0].Level != problem.Crit || !strings.Contains(found[0].Headline+": "+found[0].Cause, test.want) {
				t.Errorf("found %+v", found)
			}
		})
	}
}

func TestLinkTrial(t *testing.T) {
	holder, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 9, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer holder.Close()
	cluster := &config.Cluster{Port: holder.LocalAddr().(*net.UDPAddr).Port,
		Nodes: []config.Node{{Name: "n1", Addresses: []string{"127.0.9.1"}}, {Name: "n2", Addresses: []string{"127.0.9.2"}}}}
	open := func(node string, heartbeat unit) (*LinkTrial, []problem.Problem) {
		m := (&fixture{units: map[string]unit{"havend": {}, "heartbeat": heartbeat}}).machine(t)
		m.Cluster = cluster
		m.Node = node
		trial, found := m.OpenLinks(t.Context())
		t.Cleanup(trial.Close)
		return trial, found
	}

	if _, found := open("n1", unit{}); len(found) != 1 || found[0].Level != problem.Crit {
		t.Errorf("another program holds the port, and it found %+v", found)
	}
	trial, found := open("n1", service("active", "enabled"))
	if len(found) > 0 || trial.Echo() || len(trial.Probe("n2")) > 0 {
		t.Errorf("Heartbeat holds the port, and it found %+v or uses the links", found)
	}

	holder.Close()
	n1, _ := open("n1", unit{})
	n2, _ := open("n2", unit{})
	if !n1.Echo() {
		t.Fatal("n1 has no links")
	}
	if found := n2.Probe("n1"); len(found) > 0 {
		t.Errorf("the link works, and it found %+v", found)
	}
}
