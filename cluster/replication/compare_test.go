package replication

import (
	"strings"
	"testing"

	"haven/problem"
)

func TestFindingsOfDifferences(t *testing.T) {
	limit := func(value, pending string) Report {
		return Report{Settings: []Setting{{Name: "max", Value: value, Pending: pending, Rule: AtLeast}}}
	}
	port := func(value string) Report { return Report{Settings: []Setting{{Name: "port", Value: value}}} }
	version := func(v string) Report { return Report{Version: v} }
	changingPort := Report{Settings: []Setting{{Name: "port", Value: "2", Pending: "1"}}}
	const raise = "n2: set max to at least 200, then: haven database restart"
	const lower = "n1: haven database restart (the database is down during the restart); then restart each replica the same way"
	for name, c := range map[string]struct {
		primary, replica Report
		want             string // the node and the fix
	}{
		"equal":                        {limit("100", ""), limit("100", ""), ""},
		"higher on the replica":        {limit("90", ""), limit("100", ""), ""},
		"lower on the replica":         {limit("200", ""), limit("90", ""), raise},
		"about to be raised":           {limit("100", "200"), limit("100", ""), raise},
		"about to be lowered":          {limit("200", ""), limit("200", "100"), raise},
		"only a restart missing":       {limit("100", "200"), limit("100", "200"), "n2: haven database restart"},
		"being lowered on both":        {limit("100", "50"), limit("100", "50"), lower},
		"lowered on the replica first": {limit("100", "50"), limit("50", ""), lower},
		"lowered on the primary first": {limit("50", ""), limit("100", "50"), ""},
		"lowered on the primary only":  {limit("100", "50"), limit("100", ""), ""},
		"lowered too far":              {limit("200", "150"), limit("200", "100"), raise},
		"unlimited replica":            {limit("200", ""), limit("unlimited", ""), ""},
		"other value":                  {port("1"), port("2"), "n2: configure port as on n1, then: haven database restart"},
		"no version yet":               {version("MariaDB 10.11.6"), version(""), ""},
		"not known yet":                {port("1"), Report{}, ""},
		"not known on the primary":     {Report{}, port("1"), ""},
		"only limits are lowered":      {changingPort, port("1"), "n2: configure port as on n1, then: haven database restart"},
		"patch level":                  {version("PostgreSQL 15.8"), version("PostgreSQL 15.10"), ""},
		"older primary":                {version("MySQL 8.0.40"), version("MySQL 8.4.2"), "n1: upgrade n1 to MySQL 8.4"},
		"older replica":                {version("MariaDB 10.11.6"), version("MariaDB 10.6.18"), "n2: upgrade n2 to MariaDB 10.11"},
	} {
		reports := map[string]Report{"n1": c.primary, "n2": c.replica}
		var got []string
		for node, findings := range Findings("db", []string{"n1", "n2"}, "n1", func(n string) Report { return reports[n] }) {
			for _, f := range findings {
				got = append(got, node+": "+f.Fix)
			}
		}
		if strings.Join(got, "\n") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLoweredLimitIsReportedOnceForAllReplicas(t *testing.T) {
	report := Report{Settings: []Setting{{Name: "max", Value: "100", Pending: "50", Rule: AtLeast}}}
	found := Findings("db", []string{"n1", "n2", "n3"}, "n1", func(string) Report { return report })
	if len(found["n1"]) != 1 {
		t.Errorf("got %+v, want one finding on the primary", found)
	}
}

func TestOnlyAPendingValueMentionsARestart(t *testing.T) {
	for pending, want := range map[string]string{"": "100", "50": "100 (50 after a restart)"} {
		if got := (Setting{Value: "100", Pending: pending}).describe(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestFindingsHaveAnIdentity: a finding keeps its key when another one of its code comes or goes.
func TestFindingsHaveAnIdentity(t *testing.T) {
	of := func(findings ...problem.Problem) []problem.Problem {
		return Findings("db", []string{"n1"}, "n1", func(string) Report { return Report{Findings: findings} })["n1"]
	}
	first := problem.Problem{Code: Degrades, Part: "library", Cause: "a library is missing"}
	second := problem.Problem{Code: Degrades, Part: "certificate", Cause: "a certificate is missing"}
	both := of(first, second)
	if both[0].Key() == both[1].Key() || of(second)[0] != both[1] {
		t.Errorf("%+v", both)
	}
	if p := both[0]; p.Group != "db" || p.Node != "n1" || p.Level != problem.Warn || p.Headline == "" {
		t.Errorf("%+v", p)
	}
}
