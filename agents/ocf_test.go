package agents_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// putOCF makes agents, each PROVIDER:TYPE.
func (n node) putOCF(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		path := filepath.Join(n.ocf, "resource.d", strings.ReplaceAll(name, ":", "/"))
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFindOCF: an OCF agent is used when it is written out, and by a bare name
// only where heartbeat had a script of that name.
func TestFindOCF(t *testing.T) {
	n := newNode(t)
	n.putOCF(t, "heartbeat:apache", "heartbeat:mysql", "heartbeat:LVM", "heartbeat:Xinetd", "heartbeat:galera", "acme:thing")
	n.put(t, n.first, "Xinetd", 0o755)
	reg := n.registry(false)
	for name, want := range map[string]string{
		"ocf:heartbeat:mysql": "ocf " + n.ocf + "/resource.d/heartbeat/mysql ocf:heartbeat:mysql",
		"ocf:acme:thing":      "ocf " + n.ocf + "/resource.d/acme/thing ocf:acme:thing",
		"apache":              "ocf " + n.ocf + "/resource.d/heartbeat/apache apache",
		"LVM":                 "ocf " + n.ocf + "/resource.d/heartbeat/LVM LVM",
		"Xinetd":              "heartbeat " + n.first + "/Xinetd Xinetd", // its own script comes first
		"mysql":               "an OCF agent needs its full name: ocf:heartbeat:mysql",
		"thing":               "an OCF agent needs its full name: ocf:acme:thing",
		"portblock": "Heartbeat's script of this name is a wrapper for an OCF agent: agent \"ocf:heartbeat:portblock\": " +
			"no such agent: not installed on this node",
		"SendArp":             "Heartbeat's script",
		"exportfs":            "write nfs::DIRECTORY::CLIENTS",
		"DRBD":                "write drbddisk[::resource]",
		"galera":              "no such agent",
		"ocf:mysql":           "named with its provider: ocf:heartbeat:mysql",
		"ocf:heartbeat:mysq":  "did you mean ocf:heartbeat:mysql?",
		"ocf:heartbeat:thing": "but ocf:acme:thing",
		"ocf:heartbeat:redis": "cannot work without Pacemaker",
	} {
		info, err := reg.Info(name)
		got := strings.Join([]string{string(info.Kind), info.Path, info.Metadata.Name}, " ")
		if err != nil {
			got = err.Error()
		}
		if got != want && (err == nil || !strings.Contains(got, want)) {
			t.Errorf("%s: %s; want %s", name, got, want)
		}
	}
	if names := strings.Join(reg.Names(), " "); !strings.Contains(names,
		"ocf:acme:thing ocf:heartbeat:IPsrcaddr ocf:heartbeat:LVM ocf:heartbeat:Xinetd ocf:heartbeat:apache ocf:heartbeat:mysql") {
		t.Errorf("names: %s", names)
	}
}

// TestCompleteOCF: a known agent is completed to the same values on nodes with
// and without it; where that is not so a warning says what is used.
func TestCompleteOCF(t *testing.T) {
	with, without := newNode(t), newNode(t)
	words := []string{"ocf:heartbeat:LVM-activate", "ocf:heartbeat:exportfs", "ocf:heartbeat:mysql", "apache", "LVM"}
	with.putOCF(t, "heartbeat:LVM-activate", "heartbeat:exportfs", "heartbeat:mysql", "heartbeat:apache", "heartbeat:LVM")
	var texts []string
	for _, reg := range []*agents.Registry{with.registry(false), without.registry(false), without.registry(true)} {
		var list []config.Resource
		for _, w := range words {
			r := config.Resource{Name: w, Agent: w}
			if w == "LVM" {
				r.Args = []string{"vg0"}
			}
			list = append(list, r)
		}
		c := cluster(list...)
		problems := agents.Complete(c, reg)
		for _, p := range problems {
			if p.Level == problem.Crit || len(texts) == 0 || strings.Contains(p.Headline, "meta-data is not known") {
				t.Errorf("registry %d: %v", len(texts), p)
			}
		}
		if len(texts) > 0 && len(problems) != len(words) {
			t.Errorf("registry %d: %v", len(texts), problems)
		}
		b, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(b))
		for i, want := range []bool{true, false, false, false, true} {
			if r := c.Groups[0].Resources[i]; r.Exclusive != want {
				t.Errorf("%s: exclusive is %v", r.Agent, r.Exclusive)
			}
		}
		if r := c.Groups[0].Resources[2]; r.StartTimeout != 2*time.Minute || r.StopTimeout != 2*time.Minute ||
			r.MonitorTimeout != 30*time.Second || r.MonitorInterval != 20*time.Second {
			t.Errorf("mysql: %+v", r)
		}
	}
	if texts[0] != texts[1] || texts[0] != texts[2] {
		t.Errorf("completed differently:\n%s\n%s\n%s", texts[0], texts[1], texts[2])
	}

	unknown := config.Resource{Name: "x", Agent: "ocf:acme:thing"}
	const says = `the defaults are start = "1m", stop = "1m", monitor = { interval = "20s", timeout = "20s" } on all nodes`
	problems := agents.Complete(cluster(unknown), without.registry(false))
	if len(problems) != 2 || problems[0].Level == problem.Crit || !strings.Contains(problems[0].Headline, says) ||
		problems[1].Code != agents.MissingPrerequisite {
		t.Errorf("an unknown agent that is missing: %v", problems)
	}
	unknown.StartTimeout, unknown.StopTimeout, unknown.MonitorTimeout, unknown.MonitorInterval = time.Second, time.Second, time.Second, time.Second
	problems = agents.Complete(cluster(unknown), without.registry(false))
	if len(problems) != 1 || problems[0].Level == problem.Crit || strings.Contains(problems[0].Headline, "meta-data") {
		t.Errorf("with all times written: %v", problems)
	}
	// An agent that cannot work here is an error on every node.
	for _, reg := range []*agents.Registry{with.registry(false), without.registry(true)} {
		problems := agents.Complete(cluster(config.Resource{Name: "x", Agent: "ocf:linbit:drbd"}), reg)
		if len(problems) != 1 || problems[0].Level == problem.Warn || !strings.Contains(problems[0].Headline, "use drbddisk::RESOURCE") {
			t.Errorf("drbd: %v", problems)
		}
	}
}

// TestIsStorage: an agent that opens a disk itself is recognised by name, in any spelling.
func TestIsStorage(t *testing.T) {
	for name, want := range map[string]bool{
		"ocf:heartbeat:ManageRAID": true, "ocf:heartbeat:mdraid": true, "raid1": true, "ocf:heartbeat:scsi2reservation": true, "ocf:heartbeat:oraasm": true,
		"ocf:heartbeat:VirtualDomain": true, "ocf:heartbeat:vmware": true, "ocf:heartbeat:ManageVE": true, "systemd:srv.mount": true,
		"ocf:heartbeat:exportfs": false, "ocf:heartbeat:oracle": false, "ocf:heartbeat:lxc": false, "ocf:heartbeat:nvmet-port": false, "systemd:nginx": false,
	} {
		if got := agents.IsStorage(name); got != want {
			t.Errorf("%s: storage is %t, want %t", name, got, want)
		}
	}
}
