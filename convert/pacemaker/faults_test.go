package pacemaker

import (
	"encoding/xml"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/config"
	"haven/test/core/simulation"
	"haven/test/support/machine"
)

// TestSameFaults puts five clusters through the same faults in Pacemaker's scheduler and, converted, in Haven's
// simulator. After each fault every group must be on the same node in both.
func TestSameFaults(t *testing.T) {
	machine.Slow(t)
	machine.Need(t, "crm_simulate")
	for _, c := range []struct {
		name, corosync string
		faults         []string
		// announced has, for a fault after which they differ, words of the warning that says so.
		announced map[string]string
	}{
		{name: "nfs", corosync: "two", faults: []string{"lost n1", "back n1", "standby n2", "online n2", "fails export n1", "fails export n1"}},
		{name: "web", corosync: "two", faults: []string{"lost n1", "back n1", "ping n1 0", "ping n2 0", "ping n2 1000", "ping n1 1000",
			"standby n1", "online n1", "fails apache n1", "fails apache n1"}},
		{name: "apart", corosync: "two", faults: []string{"lost n1", "back n1", "standby n1", "online n1", "standby n2", "online n2",
			"fails live-db n1", "fails live-db n1"}},
		{name: "order", corosync: "three", faults: []string{"lost n2", "back n2", "standby n3", "online n3", "lost n1", "back n1",
			"fails mariadb n1", "fails mariadb n1 again"},
			announced: map[string]string{"fails mariadb n1 again": "is retried after it has failed on all nodes"}},
		{name: "scores", corosync: "three", faults: []string{"lost n1", "standby n3", "online n3", "back n1", "fails returns n1", "fails returns n1"},
			announced: map[string]string{"back n1": "group between also fails back from n2 to n1"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			made := convertFiles(t, c.name+".xml", c.corosync+".conf")
			faults := append([]string{"boot"}, c.faults...)
			nameByID(t, &made.Cluster, c.name+".xml")
			theirs := newScheduler(t, c.name, &made.Cluster)
			ours, transcript := simulate(t, &made.Cluster, faults)
			apart := map[string]bool{} // groups that have gone their own way, as announced
			for i, fault := range faults {
				want, got := theirs.do(t, strings.Fields(fault)), ours[i]
				t.Logf("%s: %v", fault, want)
				if words, differs := c.announced[fault]; differs {
					if maps.Equal(got, want) || !strings.Contains(made.Warnings.Error(), words) {
						t.Fatalf("%s: no difference, or no warning with %q:\n%v", fault, words, made.Warnings)
					}
					for _, g := range made.Cluster.Groups {
						apart[g.Name] = apart[g.Name] || got[g.Name] != want[g.Name]
					}
				}
				for _, g := range made.Cluster.Groups {
					if got[g.Name] != want[g.Name] && !apart[g.Name] {
						t.Fatalf("%s: Pacemaker has %v, Haven %v\n%s", fault, want, got, transcript)
					}
				}
			}
		})
	}
}

// nameByID names the resources as the CIB does, so that a fault means the same to both.
func nameByID(t *testing.T, c *config.Cluster, cib string) {
	lines := strings.Split(string(read(t, cib).Text), "\n")
	for i := range c.Groups {
		g := &c.Groups[i]
		g.Text = strings.Fields(g.Text)[0]
		for j := range g.Resources {
			r := &g.Resources[j]
			r.Name = regexp.MustCompile(` id="(.*?)"`).FindStringSubmatch(lines[r.Line-1])[1]
			r.Agent = "" // FindResource skips a resource that is named after its agent
			g.Text += " " + r.Name
		}
	}
}

// scheduler is a cluster in crm_simulate. The attributes that agents would set are permanent ones in its CIB.
type scheduler struct {
	cib     string
	cluster *config.Cluster
}

func newScheduler(t *testing.T, name string, c *config.Cluster) *scheduler {
	s := &scheduler{filepath.Join(t.TempDir(), "cib.xml"), c}
	text := regexp.MustCompile(`<node id="(\d)" uname="(n\d)"/>`).ReplaceAll(read(t, name+".xml").Text,
		[]byte(`<node id="$1" uname="$2"><instance_attributes id="$2"><nvpair id="$2-standby" name="standby" value="off"/>`+
			`<nvpair id="$2-pingd" name="pingd" value="2000"/><nvpair id="$2-drbd" name="master-drbd" value="10000"/></instance_attributes></node>`))
	if err := os.WriteFile(s.cib, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *scheduler) set(t *testing.T, node, attribute, value string) {
	s.edit(t, `(id="`+node+`-`+attribute+`" name="\w+" value=)"\w+"`, `$1"`+value+`"`)
}

func (s *scheduler) edit(t *testing.T, pattern, replacement string) {
	text, err := os.ReadFile(s.cib)
	if err == nil {
		err = os.WriteFile(s.cib, regexp.MustCompile(pattern).ReplaceAll(text, []byte(replacement)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// do returns the node of each group whose last resource runs after the fault.
func (s *scheduler) do(t *testing.T, fault []string) map[string]string {
	args := []string{"--xml-file", s.cib, "--simulate", "--save-output", s.cib}
	switch fault[0] {
	case "boot":
		for _, n := range s.cluster.Nodes {
			args = append(args, "--node-up", n.Name)
		}
	case "lost":
		args = append(args, "--node-fail", fault[1])
	case "back":
		s.edit(t, `(?s)<node_state [^>]*uname="`+fault[1]+`"([^>]*/>|.*?</node_state>)`, "") // it has rebooted
		args = append(args, "--node-up", fault[1])
	case "standby", "online":
		s.set(t, fault[1], "standby", fmt.Sprint(fault[0] == "standby"))
	case "ping":
		s.set(t, fault[1], "pingd", fault[2])
	case "fails":
		args = append(args, "--op-inject", fault[1]+"_monitor_10000@"+fault[2]+"=7")
	}
	if out, err := exec.CommandContext(t.Context(), "crm_simulate", args...).CombinedOutput(); err != nil {
		t.Fatalf("crm_simulate %q: %v\n%s", args, err, out)
	}

	// A second call reads the result: after a modification, the XML of Pacemaker 3.0 is missing the revised status.
	args = []string{"--xml-file", s.cib, "--run", "--output-as=xml"}
	out, err := exec.CommandContext(t.Context(), "crm_simulate", args...).Output()
	type resource struct {
		ID   string `xml:"id,attr"`
		Role string `xml:"role,attr"`
		Node struct {
			Name string `xml:"name,attr"`
		} `xml:"node"`
	}
	var result struct {
		Single  []resource `xml:"cluster_status>resources>resource"`
		Grouped []resource `xml:"cluster_status>resources>group>resource"`
	}
	if err != nil || xml.Unmarshal(out, &result) != nil {
		t.Fatalf("crm_simulate %q: %v\n%s", args, err, out)
	}
	owners := map[string]string{}
	for _, r := range slices.Concat(result.Single, result.Grouped) {
		for _, g := range s.cluster.Groups {
			if r.ID == g.Resources[len(g.Resources)-1].Name && r.Role == "Started" {
				owners[g.Name] = r.Node.Name
			}
		}
	}
	return owners
}

// simulate plays the faults in package simulation. For each, it returns the node of each group that then runs.
func simulate(t *testing.T, c *config.Cluster, faults []string) (owners []map[string]string, transcript string) {
	script := describe(c)
	for _, fault := range faults {
		// The run is longer than any delay of a failback.
		script = append(script, command(c, strings.Fields(fault)), "run 6m", "", "owners", "")
	}
	transcript, _ = simulation.Play(strings.Join(script, "\n"), simulation.Options{Codec: 16})
	if strings.Contains(transcript, "VIOLATION") || strings.Contains(transcript, "\nerror: ") {
		t.Fatal(transcript)
	}
	for _, block := range strings.Split(transcript, "\nowners\n")[1:] {
		now := map[string]string{}
		for _, found := range regexp.MustCompile(`(?m)^(\S+): (n\d)$`).FindAllStringSubmatch(block, -1) {
			now[found[1]] = found[2]
		}
		owners = append(owners, now)
	}
	return owners, transcript
}

// describe returns the commands that set up a cluster in the simulator.
func describe(c *config.Cluster) []string {
	// two_node keeps its default, as in the converted file.
	script := []string{fmt.Sprintf("cluster nodes=%s keepalive=1s deadtime=%s boot_alone=%s", strings.Join(c.Voters(), ","), c.Deadtime, c.BootAlone)}
	for _, d := range c.Fencing {
		script = append(script, fmt.Sprintf("fence %s targets=%s action=off", d.Name, strings.Join(d.Targets, ",")))
	}
	for _, check := range c.Checks {
		script = append(script, "check "+check.Name)
	}
	for _, g := range c.Groups {
		// The simulator has one limit for a group, and an address has the default.
		strictest := slices.MinFunc(g.Resources, func(a, b config.Resource) int { return a.FailureLimit - b.FailureLimit })
		line := fmt.Sprintf("group %s %q requires=%s auto_failback=%t nodes=%s limit=%d failure_timeout=%s",
			g.Name, g.Text, g.Requires, g.AutoFailback, strings.Join(g.Nodes, ","), strictest.FailureLimit, strictest.FailureTimeout)
		for _, n := range g.Needs {
			line += " needs=" + n.Check + map[bool]string{true: ":strict"}[n.Strict]
		}
		for _, a := range g.Apart {
			line += " apart=" + a.Group
		}
		for _, name := range g.After {
			line += " after=" + name
		}
		script = append(script, line)
	}
	return script
}

// command returns a fault in the simulator's words.
func command(c *config.Cluster, fault []string) string {
	switch fault[0] {
	case "lost":
		return "crash " + fault[1]
	case "back":
		return "boot " + fault[1]
	case "standby", "online":
		return fmt.Sprintf("order %s %s %[1]s", fault[1], fault[0])
	case "ping":
		return fmt.Sprintf("service %s %s %s", fault[1], c.Checks[0].Name, map[bool]string{true: "fails", false: "works"}[fault[2] == "0"])
	case "fails":
		group, _, _ := c.FindResource(fault[1])
		return fmt.Sprintf("die %s %s/%s", fault[2], group, fault[1])
	}
	return "boot all"
}
