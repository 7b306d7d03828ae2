package pairs

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/problem"
	"haven/test/lab"
	"haven/test/lab/testcluster"
)

// manager is what moves the addresses.
type manager interface {
	Start(nodes ...string) error
	Daemon(node string) *lab.Process
	Logs() string
	// ready returns nil once these nodes, which are all that run it and are connected, know of each other.
	ready(nodes []string) error
}

type keepalived struct {
	lab     *lab.Lab
	daemons map[string]*lab.Process
}

func (k keepalived) Start(nodes ...string) (err error) {
	for _, node := range nodes {
		if p := k.daemons[node]; p != nil && p.Running() {
			continue
		}
		command := lab.Command{Name: "keepalived", Path: "/usr/sbin/keepalived", Args: []string{"--dont-fork", "--vrrp", "--log-console"}}
		if k.daemons[node], err = k.lab.Node(node).Start(command); err != nil {
			return err
		}
	}
	return nil
}

func (k keepalived) Daemon(node string) *lab.Process { return k.daemons[node] }

// ready has nothing to wait for: a backup makes itself known to nobody.
func (keepalived) ready([]string) error { return nil }

func (k keepalived) Logs() (all string) {
	for _, n := range k.lab.Nodes() {
		text, _ := os.ReadFile(filepath.Join(n.Dir(), "keepalived.log"))
		all += fmt.Sprintf("===== keepalived on %s\n%s", n.Name(), text)
	}
	return all
}

type haven struct {
	*testcluster.Cluster
	lab *lab.Lab
}

// converted converts the pair on n1, and checks that each difference is announced.
func converted(t *testing.T, l *lab.Lab, p *pair) haven {
	t.Helper()
	args := []string{"--json", "convert", "keepalived"}
	for _, n := range l.Nodes() {
		args = append(args, "/etc/keepalived/"+n.Name()+".conf", "--address", n.Name()+"="+n.Address(0).String())
	}
	out, err := l.Node("n1").Run(*patience, programs.Haven, args...)
	var made struct {
		Text     string
		Warnings problem.List
	}
	if err != nil || json.Unmarshal([]byte(out), &made) != nil {
		t.Fatalf("haven convert: %v\n%s", err, out)
	}
	t.Logf("haven.toml:\n%s\n%v", made.Text, made.Warnings)
	reference, err := os.ReadFile("../../../docs/how-to/migrate.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range p.steps {
		warns := slices.ContainsFunc(made.Warnings, func(w problem.Problem) bool { return strings.Contains(w.Headline, s.warning) })
		if s.warning != "" && !warns && !strings.Contains(string(reference), s.warning) {
			t.Errorf("%s %s: neither a warning nor the reference says %q", s.node, s.fault, s.warning)
		}
	}
	c, err := testcluster.New(l, programs, made.Text)
	if err != nil {
		t.Fatal(err)
	}
	return haven{c, l}
}

// Start starts the daemons. Where one is running, it ends the standby that has taken the place of keepalived's stop.
func (h haven) Start(nodes ...string) (err error) {
	for _, node := range nodes {
		if p := h.Daemon(node); p != nil && p.Running() {
			_, err = h.lab.Node(node).Run(*patience, programs.Haven, "node", "online", "--no-wait")
		} else {
			err = h.Cluster.Start(node)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (h haven) ready(nodes []string) error {
	for _, node := range nodes {
		report, err := h.Status(node)
		if err != nil {
			return err
		}
		inStandby := func(name string) bool {
			return slices.ContainsFunc(report.Nodes, func(n api.NodeStatus) bool { return n.Name == name && n.Standby })
		}
		if err := h.Online(node, slices.DeleteFunc(slices.Clone(nodes), inStandby)...); err != nil {
			return err
		}
	}
	return nil
}
