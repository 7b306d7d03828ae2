package alerts

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/problem"
)

// docs/reference/alerts-and-metrics.md must list the kinds, event names, variables and limits of the code.
func TestDocsMatchTheCode(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/alerts-and-metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	text, _, _ = bytes.Cut(text, []byte("\n## Metrics\n")) // the metrics use some of the same words
	page := strings.Join(strings.Fields(string(text)), " ")
	rows := map[string]string{}
	for _, m := range regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (.*) \\|$").FindAllStringSubmatch(string(text), -1) {
		rows[m[1]] = m[2]
	}
	for _, kind := range config.AlertKinds {
		if rows[string(kind)] == "" {
			t.Errorf("no row for %s", kind)
		}
	}
	for code, name := range conditionNames {
		if !code.Known() {
			t.Errorf("%s is not declared", code)
		}
		for _, word := range []string{name.begins, name.ends} {
			if word != "" && !strings.Contains(page, "`"+word+"`") {
				t.Errorf("%s is not documented", word)
			}
		}
	}
	for _, v := range (Event{}).environment(sender{}) {
		if name, _, _ := strings.Cut(v, "="); !strings.Contains(page, "`"+name+"`") {
			t.Errorf("%s is not documented", name)
		}
	}
	words := func(d time.Duration) string {
		return strings.NewReplacer("m", " min", "s", " s").Replace(config.FormatDuration(d))
	}
	var pauses []string
	for _, d := range retryDelays {
		pauses = append(pauses, words(d))
	}
	last := len(pauses) - 1
	for _, want := range []string{
		strings.Join(pauses[:last], ", ") + " and " + pauses[last],
		fmt.Sprintf("%d events wait", maxQueued), fmt.Sprintf("at most %d bytes", maxText),
		"an error after " + words(problem.CritDelay), "a warning after " + words(problem.WarnDelay),
		"within one second share a mail", "`timeout` (" + words(config.DefaultAlertTimeout) + ")",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not contain %q", want)
		}
	}
}
