package metrics

import (
	"strings"
	"testing"

	"haven/test/support/golden"
)

// sections has the beginnings of the names in each table of the reference. The first match counts.
var sections = []struct {
	table    string
	prefixes []string
}{
	{"nodes", []string{"node_", "link_", "fence_", "check_ok"}},
	{"groups", []string{"group_", "resource_", "operation_"}},
	{"databases", []string{"database_"}},
	{"alerts", []string{"alerts_"}},
	{"directors", []string{"director_"}},
	{"checks", []string{"check"}},
}

func tableOf(name string) string {
	for _, section := range sections {
		for _, prefix := range section.prefixes {
			if strings.HasPrefix(name, "haven_"+prefix) {
				return section.table
			}
		}
	}
	return "cluster"
}

// The tables of the reference are generated from the metrics that have a value in filled.
func TestDocsListEveryMetric(t *testing.T) {
	families, err := filled().registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	tables := map[string]string{}
	for _, f := range families {
		if !strings.HasPrefix(f.GetName(), "haven_") {
			continue
		}
		var labels []string
		for _, label := range f.GetMetric()[0].GetLabel() {
			labels = append(labels, "`"+label.GetName()+"`")
		}
		meaning := f.GetHelp()
		if f.GetMetric()[0].GetHistogram() != nil {
			meaning = "Histogram. " + meaning
		}
		table := tableOf(f.GetName())
		if tables[table] == "" {
			tables[table] = "| name | labels | meaning |\n|---|---|---|\n"
		}
		tables[table] += golden.Row("`"+f.GetName()+"`", strings.Join(labels, ", "), meaning)
	}
	golden.Tables(t, "../../docs/reference/alerts-and-metrics.md", "./control/metrics", tables)
}
