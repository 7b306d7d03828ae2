package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/control"
	"haven/problem"
)

// For `haven doctor`, every node checks its own machine and reports to the calling node.
func TestEveryNodeIsDiagnosed(t *testing.T) {
	t.Parallel()
	c := begin(t, andWitness, options{})
	c.formed()
	diagnosed := func() map[string]control.Diagnosis {
		out, _, err := c.Haven("n1", "--json", "doctor") // its exit code depends on the machine
		c.must(err)
		var all []control.Diagnosis
		if err := json.Unmarshal([]byte(out), &all); err != nil || len(all) != len(c.shape.all()) || all[0].Node != "n1" {
			t.Fatalf("%v: %s", err, out)
		}
		by := map[string]control.Diagnosis{}
		for _, e := range all {
			by[e.Node] = e
		}
		return by
	}
	for name, e := range diagnosed() {
		if e.Unknown != "" || e.Version == "" || time.Since(time.UnixMilli(e.Timestamp)) > time.Minute {
			t.Errorf("%s: %+v", name, e)
		}
		// A witness does not know the alerts.
		if slices.ContainsFunc(e.Findings, func(f problem.Problem) bool { return f.Code == "silence" }) != (name != "w1") {
			t.Errorf("%s has found %s", name, causes(e))
		}
		// That would be a warning in the status of every test.
		if slices.ContainsFunc(e.Findings, func(f problem.Problem) bool { return f.Level == problem.Crit }) {
			t.Errorf("%s is not ready for a failover: %s", name, causes(e))
		}
	}

	path := filepath.Join(t.TempDir(), "report.tar.gz")
	out := c.ok("n1", "report", path)
	for _, n := range c.shape.all() {
		if !strings.Contains(out, n+"/kernel.txt") {
			t.Errorf("the report has no kernel.txt from %s:\n%s", n, out)
		}
	}

	c.Lab.Node("n2").PowerCut()
	c.soon("n1 sees that n2 is down", func() error {
		for _, n := range c.report("n1").Nodes {
			if n.Name == "n2" && n.IsPresent() {
				return fmt.Errorf("n2 is %s", n.State)
			}
		}
		return nil
	})
	if e := diagnosed()["n2"]; e.Unknown == "" {
		t.Errorf("n2 has answered: %+v", e)
	}
}

func causes(e control.Diagnosis) string {
	var all []string
	for _, f := range e.Findings {
		all = append(all, f.Headline, f.Cause)
	}
	return strings.Join(all, "\n")
}
