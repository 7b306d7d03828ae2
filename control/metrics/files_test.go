package metrics

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/test/support/machine"
)

const (
	rules     = "../../etc/prometheus/haven.rules.yml"
	ruleTests = "../../etc/prometheus/haven.rules.test.yml"
	dashboard = "../../etc/grafana/haven.json"
)

// TestDocsRulesAndDashboardNameRealMetrics: the rules, their tests and the dashboard name only metrics that
// exist. The test series have the same labels as the real ones. Every alert is tested.
func TestDocsRulesAndDashboardNameRealMetrics(t *testing.T) {
	found := shown(t)
	texts := map[string]string{}
	for _, file := range []string{rules, ruleTests, dashboard} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		texts[file] = string(text)
		for _, name := range regexp.MustCompile(`\bhaven_\w+`).FindAllString(string(text), -1) {
			if found[strings.TrimSuffix(name, "_bucket")] == "" {
				t.Errorf("%s names %s, which does not exist", file, name)
			}
		}
	}
	for _, m := range regexp.MustCompile(`series: '(haven_\w+)\{(.*)\}'`).FindAllStringSubmatch(texts[ruleTests], -1) {
		var labels []string
		for _, l := range regexp.MustCompile(`(\w+)="`).FindAllStringSubmatch(m[2], -1) {
			if !slices.Contains([]string{"cluster", "instance", "le"}, l[1]) { // Prometheus' own
				labels = append(labels, l[1])
			}
		}
		slices.Sort(labels)
		if _, want, _ := strings.Cut(found[strings.TrimSuffix(m[1], "_bucket")], " "); strings.Join(labels, ", ") != want {
			t.Errorf("%s has the labels %q, in the tests of the rules %q", m[1], want, labels)
		}
	}
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(texts[rules], -1) {
		if !strings.Contains(texts[ruleTests], `alertname="`+m[1]+`"`) {
			t.Errorf("no test makes %s fire", m[1])
		}
	}
}

// promtool runs Prometheus' own checker.
func promtool(t *testing.T, args ...string) {
	t.Helper()
	machine.Need(t, "promtool")
	if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestRules(t *testing.T) {
	machine.Slow(t)
	promtool(t, "test", "rules", ruleTests)
}

// TestDashboard: every query is valid PromQL, and Grafana needs no setting except the data
// source.
func TestDashboard(t *testing.T) {
	text, err := os.ReadFile(dashboard)
	if err != nil {
		t.Fatal(err)
	}
	type source struct{ Type, UID string }
	var board struct {
		Panels []struct {
			ID          int
			Title, Type string
			Datasource  source
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &board); err != nil {
		t.Fatal(err)
	}
	// promtool checks each query as a recording rule, with Grafana's variables filled in.
	fill := strings.NewReplacer("$cluster", "office", "$group", ".*", "$instance", ".*")
	recorded := strings.Builder{}
	recorded.WriteString("groups:\n  - name: dashboard\n    rules:\n")
	// Grafana shows a missing value in green. So stat panels must have a value even when no
	// node answers.
	silent := "tests:\n  - interval: 1m\n    promql_expr_test:\n"
	ids := map[int]bool{}
	for _, p := range board.Panels {
		if ids[p.ID] {
			t.Errorf("%s: two panels have the id %d", p.Title, p.ID)
		}
		ids[p.ID] = true
		if want := (source{"prometheus", "${datasource}"}); p.Datasource != want || len(p.Targets) == 0 {
			t.Errorf("%s: data source %v, %d queries", p.Title, p.Datasource, len(p.Targets))
		}
		for i, q := range p.Targets {
			fmt.Fprintf(&recorded, "      - {record: 'panel:%d:%d', expr: %q}\n", p.ID, i, fill.Replace(q.Expr))
			if p.Type == "stat" {
				silent += fmt.Sprintf("      - {expr: %q, exp_samples: [{labels: '{}', value: 1}]}\n", "count("+fill.Replace(q.Expr)+")")
			}
		}
	}
	file := filepath.Join(t.TempDir(), "dashboard.yml")
	if err := os.WriteFile(file, []byte(recorded.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "check", "rules", file)
	if err := os.WriteFile(file, []byte(silent), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", file)
}
