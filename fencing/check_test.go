package fencing

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
	"haven/problem"
)

func TestCheck(t *testing.T) {
	dir := t.TempDir()
	secret := filepath.Join(dir, "pass")
	if err := os.WriteFile(secret, []byte("x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	open := filepath.Join(dir, "open")
	if err := os.WriteFile(open, []byte("x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(open, 0o644); err != nil {
		t.Fatal(err)
	}
	good := func() config.FenceDevice {
		d := device("a", 1, "n1")
		d.Params = map[string]string{"ip": "10.0.0.1", "password_file": secret, "identity_file": "/x"}
		d.Ports = map[string]string{"n1": "4"}
		return d
	}
	replace := func(old, new string) string { return strings.Replace(plainMetadata, old, new, 1) }
	optional := strings.ReplaceAll(plainMetadata, `<parameter name="plug" unique="0" required="1"`, `<parameter name="plug" unique="0" required="0"`)
	bare := strings.NewReplacer(`name="plug"`, `name="x"`, `name="port"`, `name="y"`,
		`<parameter name="plug" unique="0" required="1"`, `<parameter name="x"`).Replace(plainMetadata)
	tests := []struct {
		name              string
		change            func(d *config.FenceDevice)
		metadata          string
		mistake, warnings string // "": none
	}{
		{name: "good"},
		{name: "missing", change: func(d *config.FenceDevice) { d.Agent = "fence_nowhere" }, mistake: "agent: there is no fence agent fence_nowhere"},
		{name: "not an agent", change: func(d *config.FenceDevice) { d.Agent = "reboot" }, mistake: `agent: "reboot" is not the name of a fence agent`},
		{name: "not executable", change: func(d *config.FenceDevice) { d.Agent = "fence_x" },
			mistake: "agent: fence agent fence_x: " + dir + "/fence_x is not executable"},
		{name: "no metadata", metadata: "oops", warnings: "agent: its parameters cannot be checked"},
		{name: "fabric", metadata: replace(`name="on" automatic="0"`, `name="on" automatic="1"`), mistake: "agent: fence_a isolates a node"},
		{name: "fabric on the target", metadata: replace(`name="on" automatic="0"`, `name="on" on_target="1"`), mistake: "agent: fence_a isolates a node"},
		{name: "no off", metadata: replace(`<action name="off"/>`, ""), mistake: "agent: fence_a does not support the off action"},
		{name: "no status", metadata: replace(`<action name="status"/>`, ""), mistake: "agent: fence_a does not support the status action"},
		{name: "no on", metadata: replace(`<action name="on" automatic="0"/>`, ""), warnings: "agent: fence_a does not support the on action"},
		{name: "no on is wanted", metadata: replace(`<action name="on" automatic="0"/>`, ""), change: func(d *config.FenceDevice) { d.Action = "off" }},
		{name: "required", change: func(d *config.FenceDevice) { delete(d.Params, "ip") }, mistake: ": fence_a needs the parameter ip"},
		{name: "required under its older name", change: func(d *config.FenceDevice) { delete(d.Params, "ip"); d.Params["ipaddr"] = "x" }},
		{name: "unknown", change: func(d *config.FenceDevice) { d.Params["pass"] = "x" }, mistake: "params.pass: fence_a has no parameter pass"},
		{name: "spelt with dashes", change: func(d *config.FenceDevice) { delete(d.Params, "identity_file"); d.Params["identity-file"] = "x" }},
		{name: "password in the file", change: func(d *config.FenceDevice) { delete(d.Params, "password_file"); d.Params["password"] = "x" },
			warnings: "params.password: password is visible"},
		{name: "password file for all", change: func(d *config.FenceDevice) { d.Params["password_file"] = open },
			mistake: "params.password_file: password_file: read " + open + ": mode 0644"},
		{name: "password file missing", change: func(d *config.FenceDevice) { d.Params["password_file"] = dir + "/no" },
			mistake: "params.password_file: password_file: open"},
		{name: "missing as off", metadata: strings.Replace(plainMetadata, `name="password"`, `name="missing_as_off"`, 1), change: func(d *config.FenceDevice) {
			delete(d.Params, "password_file")
			d.Params["missing_as_off"] = "1"
		}, warnings: "params.missing_as_off: with missing_as_off, a mistyped port"},
		{name: "two lines", change: func(d *config.FenceDevice) { d.Params["ip"] = "x\naction=on" },
			mistake: "params.ip: ip: the value has more than one line"},
		{name: "no ports", change: func(d *config.FenceDevice) { d.Ports = nil }, warnings: `targets: fence_a will get the plug "n1"`},
		{name: "no ports needed", metadata: optional, change: func(d *config.FenceDevice) { d.Ports = nil }},
		{name: "one for two", metadata: optional, change: func(d *config.FenceDevice) { d.Targets, d.Ports = []string{"n1", "n2"}, nil },
			warnings: `targets: fence_a will get the plug "n1"`},
		{name: "no plug for ports", metadata: bare, mistake: "ports: fence_a has no plug parameter"},
		{name: "no plug for two", metadata: bare, change: func(d *config.FenceDevice) { d.Targets, d.Ports = []string{"n1", "n2"}, nil },
			mistake: "targets: fence_a has no plug parameter, so it cannot distinguish n1 and n2"},
	}
	if err := os.WriteFile(filepath.Join(dir, "fence_x"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := newFakeAgents(t)
			if test.metadata != "" {
				s.Describe = func(string) string { return test.metadata }
			}
			d := good()
			if test.change != nil {
				test.change(&d)
			}
			at := func(path ...string) problem.Place { return problem.Place{File: strings.Join(path[2:], ".")} }
			p := &Programs{Runner: s, Dirs: []string{s.dir, dir}}
			c := configuration(d, config.FenceDevice{Name: "m", Agent: config.FenceManual}, config.FenceDevice{Name: "w", Agent: config.FenceWatchdog})
			mistakes, warnings := p.Check(t.Context(), &c, at)
			for _, got := range []struct {
				kind string
				list problem.List
				want string
			}{{"mistake", mistakes, test.mistake}, {"warning", warnings, test.warnings}} {
				if got.want == "" {
					if len(got.list) > 0 {
						t.Errorf("%s: %v", got.kind, got.list)
					}
					continue
				}
				if len(got.list) != 1 {
					t.Errorf("%d of %s: %v", len(got.list), got.kind, got.list)
					continue
				}
				text := got.list[0].File + strings.TrimPrefix(got.list[0].Headline, `fence device "a"`)
				if !strings.HasPrefix(text, got.want) {
					t.Errorf("%s %q, want %q", got.kind, text, got.want)
				}
			}
			s.wantCalls() // Check contacts no device
		})
	}
}

// Devices with the same agent share one metadata query, and each must get its result. A
// missing agent makes the query return fastest, which exposes races.
func TestDevicesOfOneAgent(t *testing.T) {
	var c config.Cluster
	for i := range 20 {
		d := device(fmt.Sprint("d", i), 1, "n1")
		d.Agent = "fence_nowhere"
		c.Fencing = append(c.Fencing, d)
	}
	at := func(...string) problem.Place { return problem.Place{} }
	for range 100 {
		if mistakes, _ := (&Programs{}).Check(t.Context(), &c, at); len(mistakes) != len(c.Fencing) {
			t.Fatalf("%d of %d devices were reported as wrong", len(mistakes), len(c.Fencing))
		}
	}
}
