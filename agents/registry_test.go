package agents_test

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
	"haven/problem"
)

// node is a node's directories of scripts.
type node struct{ first, second, init, systemd, ocf string }

func newNode(t *testing.T) node {
	return node{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
}

func (n node) put(t *testing.T, dir, name string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"), mode); err != nil {
		t.Fatal(err)
	}
}

func (n node) registry(witness bool) *agents.Registry {
	return standard.New(standard.Options{
		Dir: "/run/haven", ResourceDirs: []string{n.first, n.second}, InitDir: n.init, SystemdRoot: n.systemd,
		OCFRoot: n.ocf, Witness: witness,
	})
}

func TestFind(t *testing.T) {
	n := newNode(t)
	n.put(t, n.first, "both", 0o755)
	n.put(t, n.second, "both", 0o755)
	n.put(t, n.second, "second", 0o755)
	n.put(t, n.init, "both", 0o755)
	n.put(t, n.init, "nginx", 0o755)
	n.put(t, n.init, "plain", 0o644)
	n.put(t, n.first, "ldirectord", 0o755)
	n.put(t, n.first, "IPaddr2", 0o755) // native ones come first
	if err := os.Symlink(filepath.Join(n.init, "nginx"), filepath.Join(n.first, "web")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(n.first, "dir"), 0o755); err != nil {
		t.Fatal(err)
	}
	reg := n.registry(false)
	for _, c := range []struct {
		name   string
		kind   agents.Kind
		path   string
		wrong  string
		absent bool   // the error is ErrNotFound
		found  string // name in the metadata
	}{
		{name: "IPaddr", kind: agents.Native, found: "IPaddr2"},
		{name: "IPaddr2", kind: agents.Native, found: "IPaddr2"},
		{name: "IPv6addr", kind: agents.Native, found: "IPaddr2"},
		{name: "10.0.0.3", kind: agents.Native, found: "IPaddr2"},
		{name: "10.0.0.3/24/eth0:1", kind: agents.Native, found: "IPaddr2"},
		{name: "10.0.0.300", kind: agents.Native, found: "IPaddr2"}, // refused by Check, with a better reason
		{name: "2001:db8::1/64", kind: agents.Native, found: "IPaddr2"},
		{name: "2001:db8", kind: agents.Native, found: "IPaddr2"},
		{name: "Delay", kind: agents.Native, found: "Delay"},
		{name: "exec", kind: agents.Native, found: "exec"},
		{name: "both", kind: agents.Heartbeat, path: n.first + "/both", found: "both"},
		{name: "lsb:both", kind: agents.LSB, path: n.init + "/both", found: "both"},
		{name: "second", kind: agents.Heartbeat, path: n.second + "/second", found: "second"},
		{name: "nginx", kind: agents.LSB, path: n.init + "/nginx", found: "nginx"},
		{name: "web", kind: agents.Heartbeat, path: n.first + "/web", found: "web"},
		{name: "ldirectord", kind: agents.Native, found: "ldirectord"}, // which hands over to the script where there is no file
		{name: "ipvs", kind: agents.Native, found: "ipvs"},
		{name: "ngnix", absent: true, wrong: "did you mean nginx?"},
		{name: "plain", absent: true, wrong: "plain is not executable: chmod +x"},
		{name: "dir", absent: true, wrong: "dir is not a regular file"},
		{name: "nowhere", absent: true, wrong: `not a native agent, and was not found in ` + n.first + ", " + n.second + ", " + n.init},
		{name: "Filesystem", kind: agents.Native, found: "Filesystem"},
		{name: "Route", absent: true, wrong: "write route::to::via"},
		{name: "systemd:nginx", absent: true, wrong: "no such agent: systemd is not running on this node"},
		{name: "ocf:heartbeat:mysql", absent: true, wrong: "not installed on this node"},
		{name: "../init.d/nginx", wrong: "not a valid script name"},
		{name: "lsb:../x", wrong: "not a valid script name"},
		{name: "lsb:nowhere", absent: true, wrong: "not found in " + n.init},
		{name: "", wrong: "not a valid script name"},
	} {
		info, err := reg.Info(c.name)
		switch {
		case c.wrong == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case errors.Is(err, agents.ErrNotFound) != c.absent:
			t.Errorf("%s: got %v; want ErrNotFound: %v", c.name, err, c.absent)
		case c.wrong == "" && (info.Kind != c.kind || info.Path != c.path || info.Metadata.Name != c.found || info.Name != c.name):
			t.Errorf("%s: got %+v", c.name, info)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%s: got %+v, %v; want an error with %q", c.name, info, err, c.wrong)
		}
	}
	if _, err := reg.Find("nowhere"); !errors.Is(err, agents.ErrNotFound) {
		t.Errorf("nowhere: %v is not ErrNotFound", err)
	}
	natives := newNode(t).registry(false).Names()
	want := slices.Sorted(slices.Values(append(natives, "both", "nginx", "second", "web")))
	if got := reg.Names(); !slices.Equal(got, want) {
		t.Errorf("names: %s, want %s", got, want)
	}
	for _, name := range []string{"IPaddr2", "IPv6addr", "native:nfs", "ocf:heartbeat:IPsrcaddr"} {
		if !slices.Contains(natives, name) {
			t.Errorf("the native agents %s lack the name or alias %s", natives, name)
		}
	}
}

// TestFindUnits: where systemd runs, a unit comes after resource.d and before init.d.
func TestFindUnits(t *testing.T) {
	n := newNode(t)
	units := filepath.Join(n.systemd, "etc/systemd/system")
	for _, dir := range []string{units, filepath.Join(n.systemd, "run/systemd/system")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"both.service", "nginx.service", "pg@.service", "export.mount", "IPaddr2.service"} {
		n.put(t, units, name, 0o644)
	}
	n.put(t, n.first, "both", 0o755)
	n.put(t, n.init, "nginx", 0o755)
	n.put(t, n.init, "old", 0o755)
	reg := n.registry(false)
	for _, c := range []struct {
		name   string
		kind   agents.Kind
		path   string
		wrong  string
		absent bool // the error is ErrNotFound
		found  string
	}{
		{name: "both", kind: agents.Heartbeat, path: n.first + "/both", found: "both"},
		{name: "systemd:both", kind: agents.Systemd, path: units + "/both.service", found: "both.service"},
		{name: "nginx", kind: agents.Systemd, path: units + "/nginx.service", found: "nginx.service"},
		{name: "nginx.service", kind: agents.Systemd, path: units + "/nginx.service", found: "nginx.service"},
		{name: "lsb:nginx", kind: agents.LSB, path: n.init + "/nginx", found: "nginx"},
		{name: "old", kind: agents.LSB, path: n.init + "/old", found: "old"},
		{name: "pg@main", kind: agents.Systemd, path: units + "/pg@.service", found: "pg@main.service"},
		{name: "export.mount", kind: agents.Systemd, path: units + "/export.mount", found: "export.mount"},
		{name: "IPaddr2", kind: agents.Native, found: "IPaddr2"},
		{name: "systemd:nowhere", kind: agents.Systemd, found: "nowhere.service"}, // the agent reports what is missing
		{name: "nowhere", absent: true, wrong: "there is no systemd unit file of that name either"},
		{name: "systemd:pg@", wrong: "is a template"},
		{name: "systemd:user.slice", wrong: "cannot be run as a resource"},
	} {
		info, err := reg.Info(c.name)
		switch {
		case c.wrong == "" && err != nil:
			t.Errorf("%s: %v", c.name, err)
		case errors.Is(err, agents.ErrNotFound) != c.absent:
			t.Errorf("%s: got %v; want ErrNotFound: %v", c.name, err, c.absent)
		case c.wrong == "" && (info.Kind != c.kind || info.Path != c.path || info.Metadata.Name != c.found):
			t.Errorf("%s: got %+v", c.name, info)
		case c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)):
			t.Errorf("%s: got %+v, %v; want an error with %q", c.name, info, err, c.wrong)
		}
	}
	if got := strings.Join(reg.Names(), " "); strings.Contains(got, "pg@") || strings.Contains(got, ".service") {
		t.Errorf("units are listed: %s", got)
	}
}

func cluster(resources ...config.Resource) *config.Cluster {
	return &config.Cluster{Groups: []config.Group{{Name: "web", Resources: resources}}}
}

func TestComplete(t *testing.T) {
	n := newNode(t)
	for _, name := range []string{"ldirectord", "lvsDR"} {
		n.put(t, n.first, name, 0o755)
	}
	c := cluster(
		config.Resource{Name: "ip", Agent: "IPaddr", Args: []string{"172.16.3.76"}},
		config.Resource{Name: "ldirectord", Agent: "ldirectord"},
		config.Resource{Name: "lvsDR", Agent: "lvsDR", StopTimeout: time.Second},
		config.Resource{Name: "r0", Agent: "drbddisk", Args: []string{"r0"}},
		config.Resource{Name: "d", Agent: "Delay", Args: []string{"90", "1"}, MonitorInterval: time.Minute},
	)
	for _, p := range agents.Complete(c, n.registry(false)) {
		if p.Resource == "r0" && p.Level == problem.Warn {
			continue // what this machine lacks of DRBD
		}
		t.Errorf("problem: %v", p)
	}
	type row struct {
		start, stop, monitor, interval time.Duration
		address, exclusive             bool
	}
	s := time.Second
	want := []row{
		{5 * s, 5 * s, 5 * s, 0, true, false},
		{60 * s, 60 * s, 20 * s, 20 * s, false, false},
		{60 * s, 1 * s, 20 * s, 20 * s, false, false},
		{60 * s, 20 * s, 10 * s, 10 * s, false, true},
		{110 * s, 21 * s, 20 * s, 60 * s, false, false},
	}
	for i, r := range c.Groups[0].Resources {
		if got := (row{r.StartTimeout, r.StopTimeout, r.MonitorTimeout, r.MonitorInterval, r.Address, r.Exclusive}); got != want[i] {
			t.Errorf("%s: got %+v, want %+v", r.Name, got, want[i])
		}
	}
}

// TestCompleteLeavesTimeoutsToUnits: only the name decides, because a witness has no units and must agree.
func TestCompleteLeavesTimeoutsToUnits(t *testing.T) {
	c := cluster(
		config.Resource{Name: "mariadb", Agent: "mariadb"},
		config.Resource{Name: "nginx", Agent: "systemd:nginx", StartTimeout: time.Minute},
		config.Resource{Name: "exim", Agent: "lsb:exim"},
		config.Resource{Name: "d", Agent: "Delay"},
	)
	_ = agents.Complete(c, newNode(t).registry(false)) // it warns of the missing units and scripts
	want := [][2]bool{{true, true}, {false, true}, {false, false}, {false, false}}
	for i, r := range c.Groups[0].Resources {
		if got := [2]bool{r.OwnStartTimeout, r.OwnStopTimeout}; got != want[i] || r.StartTimeout == 0 || r.StopTimeout == 0 {
			t.Errorf("%s: %+v", r.Name, r)
		}
	}
}

// TestExclusiveByDefinition: a storage agent may declare that a definition
// is not storage.
func TestExclusiveByDefinition(t *testing.T) {
	words := map[string]bool{
		"/dev/drbd0::/srv::ext4": true, "LABEL=x::/srv": true, "filer:/x::/srv::nfs": false, "tmpfs::/srv::tmpfs": false,
		"/a::/srv::none::bind": false,
	}
	for word, want := range words {
		c := cluster(config.Resource{Name: "fs", Agent: "Filesystem", Args: strings.Split(word, "::")})
		for _, witness := range []bool{false, true} {
			for range 2 { // it may be completed again
				for _, p := range agents.Complete(c, newNode(t).registry(witness)) {
					if p.Level == problem.Crit {
						t.Errorf("%s: %v", word, p)
					}
				}
				if got := c.Groups[0].Resources[0].Exclusive; got != want {
					t.Errorf("%s: exclusive %t", word, got)
				}
			}
		}
	}
}

// TestCompleteIsTheSameEverywhere completes on a node with the scripts, on one
// without, and on a witness: the values are equal, for they are compared.
func TestCompleteIsTheSameEverywhere(t *testing.T) {
	with, without := newNode(t), newNode(t)
	words := []string{"svc", "lsb:other", "drbddisk", "Route", "LVM", "ldirectord", "IPaddr2"}
	for _, w := range words {
		with.put(t, with.first, strings.TrimPrefix(w, "lsb:"), 0o755)
		with.put(t, with.init, strings.TrimPrefix(w, "lsb:"), 0o755)
	}
	fresh := func() *config.Cluster {
		var list []config.Resource
		for _, w := range words {
			r := config.Resource{Name: w, Agent: w}
			if w == "IPaddr2" {
				r.Args = []string{"10.0.0.3/24"}
			}
			list = append(list, r)
		}
		return cluster(list...)
	}
	var texts []string
	for _, reg := range []*agents.Registry{with.registry(false), without.registry(false), without.registry(true)} {
		c := fresh()
		problems := agents.Complete(c, reg)
		b, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(b))
		var fatal, warnings []string
		for _, p := range problems {
			if p.Resource == "drbddisk" && p.Level == problem.Warn {
				continue // what this machine lacks of DRBD
			}
			if p.Level == problem.Warn {
				warnings = append(warnings, p.Resource)
			} else {
				fatal = append(fatal, p.Resource)
			}
		}
		got := strings.Join(fatal, " ") + "; " + strings.Join(warnings, " ")
		want := []string{"; ", "; svc lsb:other Route LVM ldirectord", "; svc lsb:other Route LVM"}[len(texts)-1]
		if got != want {
			t.Errorf("registry %d: problems %q, want %q", len(texts), got, want)
		}
	}
	if texts[0] != texts[1] || texts[0] != texts[2] {
		t.Errorf("completed differently:\n%s\n%s\n%s", texts[0], texts[1], texts[2])
	}
}

func TestCompleteRefuses(t *testing.T) {
	n := newNode(t)
	n.put(t, n.first, "svc", 0o755)
	n.put(t, n.init, "lsb", 0o755)
	for _, c := range []struct {
		r     config.Resource
		wrong string
	}{
		{config.Resource{Agent: "10.0.0.300"}, "is not an IP address"},
		{config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.3/40"}}, "from 1 to 32"},
		{config.Resource{Agent: "systemd:user.slice"}, "a .slice unit cannot be run"},
		{config.Resource{Agent: "svc", Params: map[string]string{"a": "b"}}, "takes arguments after"},
		{config.Resource{Agent: "lsb", Args: []string{"x"}}, "takes no arguments"},
		{config.Resource{Agent: "exec"}, "no command"},
		{config.Resource{Agent: "exec", Args: []string{"sleep", "60"}}, "absolute path"},
		{config.Resource{Agent: "exec", Args: []string{"/bin/sleep"}, Params: map[string]string{"command": "x"}}, "both"},
		{config.Resource{Agent: "exec", Params: map[string]string{"command": "x", "chek": "y"}}, `chek = "y": unknown parameter`},
		{config.Resource{Agent: "exec", Params: map[string]string{"command": "x", "settle": "soon"}}, `settle = "soon"`},
		{config.Resource{Agent: "Delay", Args: []string{"soon"}}, "expected seconds"},
		{config.Resource{Agent: "Delay", Args: []string{"1", "2", "3", "4"}}, "at most three"},
	} {
		c.r.Name, c.r.Line = "x", 7
		problems := agents.Complete(cluster(c.r), n.registry(false))
		if len(problems) != 1 || problems[0].Level == problem.Warn || problems[0].Line != 7 || problems[0].Group != "web" ||
			!strings.Contains(problems[0].Headline, c.wrong) {
			t.Errorf("%+v: got %v, want %q", c.r, problems, c.wrong)
		}
	}
}

// TestNativeMetadata checks that every native agent describes itself.
func TestNativeMetadata(t *testing.T) {
	reg := newNode(t).registry(false)
	for _, name := range reg.Names() {
		info, err := reg.Info(name)
		if err != nil {
			t.Fatal(err)
		}
		m := info.Metadata
		takesParams := m.Name != "Dummy"
		if m.Summary == "" || strings.Contains(m.Summary, "\n") || m.Usage == "" || len(m.Params) == 0 && takesParams {
			t.Errorf("%s: %+v", name, m)
		}
		for _, p := range m.Params {
			if p.Doc == "" || p.Name == "" {
				t.Errorf("%s: parameter %+v", name, p)
			}
		}
		if m.Timing.Start <= 0 || m.Timing.Stop <= 0 || m.Timing.Monitor <= 0 || m.Timing.Interval <= 0 {
			t.Errorf("%s: timing %+v", name, m.Timing)
		}
	}
}
