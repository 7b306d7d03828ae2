package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/config/configtest"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/test/support/golden"
)

// TestReport checks what `haven configure verify` prints.
func TestReport(t *testing.T) {
	golden.Run(t, "testdata/report.txt", func(t *testing.T, _, input string) string {
		l := parseFile(t, configtest.CompleteFile(input))
		c := &l.Cluster
		configtest.SetTraits(c)
		if m, _ := consistency.DefaultRequires(c, l.At); len(m) > 0 {
			t.Fatal(m)
		}
		return Report(c)
	})
}

// TestGrace checks Grace and delayLimit for each profile, and for a keepalive much shorter
// than deadtime requires.
func TestGrace(t *testing.T) {
	for profile, want := range map[string][2]time.Duration{
		"normal": {3636 * time.Millisecond, 37857142}, "fast": {454500 * time.Microsecond, 5714285},
		"classic":  {36461 * time.Millisecond, 145 * time.Millisecond},
		"frequent": {2878500 * time.Microsecond, 62500 * time.Microsecond},
	} {
		c := &config.Cluster{Keepalive: 50 * time.Millisecond, Deadtime: 2 * time.Second}
		if profile != "frequent" {
			c = &parseFile(t, configtest.CompleteFile(fmt.Sprintf("profile = %q\n", profile))).Cluster
		}
		if got := [2]time.Duration{c.Timing().Grace(config.Slack), delayLimit(c)}; got != want {
			t.Errorf("%s: G and the longest delay are %v, want %v", profile, got, want)
		}
		// delayLimit must be the largest delay that satisfies the inequalities in its
		// comment.
		k, pace, f := c.Keepalive, c.Timing().Pace(), config.Slack/4
		left := 2*k + pace/2 + 10*time.Millisecond + 7*delayLimit(c) + 3*f
		if left > 3*pace+config.Slack || left < 3*pace+config.Slack-7 && delayLimit(c) < pace/4 {
			t.Errorf("%s: %v is not about %v", profile, left, 3*pace+config.Slack)
		}
	}
}

func TestReportOfManyGroups(t *testing.T) {
	text := "cluster = \"c\"\n[nodes]\nn1 = [\"10.0.0.1\"]\nn2 = [\"10.0.0.2\"]\n[groups]\n"
	for i := range 100 {
		text += fmt.Sprintf("g%d = \"n1 10.0.1.%[1]d\"\n", i+1)
	}
	if got := Report(&parseFile(t, text).Cluster); !strings.Contains(got, "g1, g2") || strings.Contains(got, "g99") {
		t.Error(got)
	}
}

func parseFile(t *testing.T, text string) *haventoml.Loaded {
	t.Helper()
	l, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatalf("parse:\n%s\n%v", text, err)
	}
	return l
}
