package scenario

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"

	"slices"
	"strings"
	"testing"
	"time"

	"haven/problem"
)

const head = "lab systemd\nnodes n1 n2\nwitness w1\nclient c1\nlinks 2\n"

func TestParse(t *testing.T) {
	text := head + `disk n2 64M
disk n2 2G
san c1 1G
debian 13 12
packages nginx-light
programs test/lab/traffic agents/ipvs/director/ipvs.test
# a comment
config
    [nodes]
      n1 = []

# a comment at the margin does not end a block
    [groups]

file n1 /etc/init.d/web
	#!/bin/sh
	exit 0
copy n2 /etc/haven/haven.toml etc/haven.toml
copy n2 /root/token n1:/root/said
run n1,w1 exits 5 within 3m:  systemctl  is-active: web
run nodes:
    one
    two
order move web n2
expect within 15s group web runs on n2
expect n1 fails: haven status prints not there
expect n1: haven status prints there
cut n1 2
background c1 load: sleep 1
expect load prints it is: done
watch c1 web: true
stall web below 500ms
`
	s, err := Parse("x.txt", text)
	if err != nil {
		t.Fatal(err)
	}
	topology := Topology{
		Nodes: []string{"n1", "n2"}, Witnesses: []string{"w1"}, Clients: []string{"c1"}, Links: 2,
		Disks: map[string][]int64{"n2": {64 << 20, 2 << 30}}, Debian: []int{13, 12}, Packages: []string{"open-iscsi", "nginx-light"},
		SharedDisk: SharedDisk{Target: "c1", Size: 1 << 30},
	}
	if !reflect.DeepEqual(s.Topology, topology) {
		t.Errorf("topology %+v", s.Topology)
	}
	if want := []Program{{"test/lab/traffic", false}, {"agents/ipvs/director/ipvs", true}}; !reflect.DeepEqual(s.Programs, want) ||
		want[0].Name() != "traffic" || want[1].Name() != "ipvs.test" {
		t.Errorf("programs %+v", s.Programs)
	}
	want := []action{
		fileStep{[]string{"n1", "n2", "w1"}, "/etc/haven/haven.toml", 0o644, "[nodes]\n  n1 = []\n\n[groups]\n"},
		fileStep{[]string{"n1"}, "/etc/init.d/web", 0o755, "#!/bin/sh\nexit 0\n"},
		copyStep{[]string{"n2"}, "/etc/haven/haven.toml", "etc/haven.toml", ""},
		copyStep{[]string{"n2"}, "/root/token", "/root/said", "n1"},
		runStep{[]string{"n1", "w1"}, command{"systemctl  is-active: web", 5}, 3 * time.Minute},
		runStep{[]string{"n1", "n2"}, command{"set -e\none\ntwo\n", 0}, defaultTimeout},
		orderStep{[]string{"move", "web", "n2"}},
		expectStep{within: 15 * time.Second, claim: groupClaim{group: "web", owners: []string{"n2"}}},
		expectStep{claim: commandClaim{"n1", command{"haven status", anyFailure}, "not there"}},
		expectStep{claim: commandClaim{"n1", command{"haven status", anyCode}, "there"}},
		hostStep{"cut", []string{"n1"}, 2},
		jobStep{"c1", "load", "sleep 1", false},
		expectStep{claim: jobClaim{"load", "prints", "it is: done"}},
		jobStep{"c1", "web", "true", true},
		stallStep{"web", 500 * time.Millisecond},
	}
	if len(s.Steps) != len(want) {
		t.Fatalf("%d steps instead of %d", len(s.Steps), len(want))
	}
	for i, step := range s.Steps {
		if !reflect.DeepEqual(step.action, want[i]) {
			t.Errorf("line %d: %s\n got %#v\nwant %#v", step.Line, step.Text, step.action, want[i])
		}
	}
}

func TestRepeat(t *testing.T) {
	s, err := Parse("x.txt", head+"repeat 2\n# back and forth\n    order move web n2\n\n    run n1:\n        one\n        two\nwait 1s\n")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, step := range s.Steps {
		got = append(got, fmt.Sprintf("%d %s", step.Line, step.Text))
	}
	if want := "8 order move web n2, 10 run n1:, 8 order move web n2, 10 run n1:, 13 wait 1s"; strings.Join(got, ", ") != want {
		t.Errorf("got %s", strings.Join(got, ", "))
	}
	if run, ok := s.Steps[3].action.(runStep); !ok || run.command.script != "set -e\none\ntwo\n" {
		t.Errorf("got %#v", s.Steps[3].action)
	}
}

func TestMistakes(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"programs ../bin", "x.txt:6: ../bin is not a directory of this module"},
		{"debian trixie", "x.txt:6: the labs have no Debian trixie"},
		{"debian 12 13", "x.txt:6: only older releases can follow the first"},
		{"programs .test", "x.txt:6: .test is not a directory of this module"},
		{"copy n1 /etc/passwd /etc/passwd", "x.txt:6: /etc/passwd is not a file of this repository"},
		{"copy n1 /root/a n3:/root/a", "x.txt:6: there is no host n3"},
		{"start n3", "x.txt:6: there is no host n3\n    start n3\n          ^^\n  fix: one of n1, n2, w1, c1"},
		{"start c1", "x.txt:6: c1 is a client: it has no daemon"},
		{"explode n1", "x.txt:6: unknown word explode"},
		{"cut n1 3", "x.txt:6: there is no link 3"},
		{"repeat\n    wait 1s", "x.txt:6: repeat takes a number from 1 to 100"},
		{"repeat 101\n    wait 1s", "x.txt:6: repeat takes a number from 1 to 100"},
		{"include none.txt", "x.txt:6: open none.txt"},
		{"repeat 2", "x.txt:6: there is nothing to repeat"},
		{"repeat 2\n    repeat 2\n        wait 1s", "x.txt:7: repeat takes a number from 1 to 100, and cannot be nested"},
		{"repeat 2\n    wait 15", "x.txt:7: 15 is not a time between 0 and 1h"},
		{"wait 15", "x.txt:6: 15 is not a time between 0 and 1h"},
		{"power-cut n1 now", "x.txt:6: unexpected word\n    power-cut n1 now\n                 ^^^"},
		{"start n1\n    and more", "x.txt:6: nothing may be indented below this line"},
		{"config", "x.txt:6: the configuration is missing: indented lines below this one"},
		{"file n1 etc/hosts\n  x", "x.txt:6: etc/hosts is not an absolute path of a file"},
		{"run n1", "x.txt:6: expected: run HOSTS: COMMAND"},
		{"run n1 exits 999: true", "x.txt:6: 999 is not an exit code"},
		{"order dance", "x.txt:6: there is no order dance"},
		{"expect within 3s", "x.txt:6: what is expected is missing at the end of the line"},
		{"expect group web walks", "x.txt:6: unknown claim"},
		{"expect web ends", "x.txt:6: unknown claim"},
		{"measure takeover group web runs on n2", "x.txt:6: a measurement needs a limit"},
		{"stall web", "x.txt:6: no watch with the name web was started above"},
		{"background c1 n1: true", "x.txt:6: n1 is not a valid command name"},
		{"watch c1 web: true\nwatch c1 web: true", "x.txt:7: web was started above"},
		{"start n1\nnodes n4", "x.txt:7: the topology must come before the first step"},
		{"nodes n1", "x.txt:6: n1 is already defined"},
		{"nodes N1", "x.txt:6: N1 is not a valid host name"},
		{"disk n9 5M", "x.txt:6: there is no host n9"},
		{"san n1 5M", "x.txt:6: n1 is not a client"},
		{"disk n1 5", "x.txt:6: 5 is not a size"},
	} {
		_, err := Parse("x.txt", head+c.line+"\n")
		if err == nil || !strings.HasPrefix(err.Error(), c.want) {
			t.Errorf("%s\n got %v\nwant %s", c.line, err, c.want)
		}
	}
	_, err := Parse("x.txt", "    indented\nwait 1s\nfrob\n")
	var problems problem.List
	if !errors.As(err, &problems) || len(problems) != 4 { // and no lab, no nodes
		t.Errorf("not all mistakes are found at once: %v", err)
	}
}

// TestListedScenariosParse parses all scenarios.
func TestListedScenariosParse(t *testing.T) {
	files, err := filepath.Glob("../../scenarios/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no scenarios: %v", err)
	}
	for _, file := range files {
		s, err := Load(file)
		if err != nil {
			t.Error(err)
			continue
		}
		for _, step := range s.Steps {
			// Files in bin/ are built just before a scenario is played.
			if do, ok := step.action.(copyStep); ok && do.host == "" && !strings.HasPrefix(do.from, "bin/") {
				if _, err := os.Stat(filepath.Join("../../..", do.from)); err != nil {
					t.Errorf("%s:%d: %v", file, step.Line, err)
				}
			}
		}
		for _, p := range s.Programs {
			if _, err := os.Stat(filepath.Join("../../..", p.Package)); err != nil {
				t.Errorf("%s: %v", file, err)
			}
			// A program is named after its directory, so a move renames it.
			if !slices.ContainsFunc(s.Steps, func(step Step) bool { return slices.Contains(strings.Fields(step.Text), p.Name()) }) {
				t.Errorf("%s: no step runs the program %s", file, p.Name())
			}
		}

	}
}

// FuzzParse: for any input, steps and errors quote their source line exactly.
func FuzzParse(f *testing.F) {
	f.Add(head + "config\n  x = 1\nstart all\nexpect within 1s group a runs on n1\n")
	f.Add(head + "run n1 exits 3: a: b\nwatch c1 w: x\nstall w below 1s\nexpect n1: x prints y\n")
	f.Add("nodes\tn1\r\nlab systemd\nrun n1 within 1m:\n\tx\n # y\n\n  z\n")
	f.Fuzz(func(t *testing.T, text string) {
		lines := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
		written := func(line int, excerpt string) {
			if line < 1 || line > len(lines) || strings.TrimRight(lines[line-1], " \t") != excerpt {
				t.Fatalf("line %d is not %q", line, excerpt)
			}
		}
		s, err := Parse("x", text)
		if err == nil {
			for _, step := range s.Steps {
				written(step.Line, step.Text)
				if step.action == nil {
					t.Fatalf("line %d does nothing", step.Line)
				}
			}
			return
		}
		var problems problem.List
		if s != nil || !errors.As(err, &problems) {
			t.Fatalf("an error without a position: %v", err)
		}
		for _, p := range problems {
			if p.Line != 0 {
				written(p.Line, p.Excerpt)
			}
		}
	})
}

func TestIncludeBetweenSteps(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "steps"), []byte("wait 2s\nwait 3s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Parse(filepath.Join(dir, "x.txt"), "lab systemd\nnodes n1\nwait 1s\ninclude steps\nwait 4s\n")
	if err != nil {
		t.Fatal(err)
	}
	var lines []int
	for _, step := range s.Steps {
		lines = append(lines, step.Line)
	}
	if want := []int{3, 4, 4, 5}; !slices.Equal(lines, want) {
		t.Errorf("the steps have the lines %v, want %v", lines, want)
	}
}
