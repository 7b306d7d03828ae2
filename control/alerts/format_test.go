package alerts

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/control/health"
	"haven/problem"
)

func TestProblemHasItsPartsOnSeparateLines(t *testing.T) {
	e := FromIncident(health.Incident{ID: "n2-1", Groups: []string{"shop", "web"}, Problem: problem.Problem{
		Level: problem.Crit, Headline: "web is DOWN", Cause: "nginx failed on n1\nn2 is in standby", Output: "bind:\nin use",
		Fix: "haven resource cleanup web",
	}})
	e.At = at
	const details = `
groups: shop, web
cause: nginx failed on n1
cause: n2 is in standby
fix: haven resource cleanup web`
	for _, c := range []struct{ got, want string }{
		{e.chatText(office), "[office via n2] ERROR: web is DOWN" + details},
		{e.mailText(), "03:00:07  ERROR  web is DOWN" + strings.ReplaceAll(details, "\n", "\n    ")},
		{e.oneLine(), "web is DOWN" + strings.ReplaceAll(details, "\n", "; ")},
	} {
		if c.got != c.want {
			t.Errorf("got\n%s\nwant\n%s", c.got, c.want)
		}
	}
	if env := e.environment(office); !slices.Contains(env, "HAVEN_CAUSE=nginx failed on n1; n2 is in standby") {
		t.Errorf("the environment is %q", env)
	}
}

func TestRecoveryIsNeverLabelledAsAProblem(t *testing.T) {
	for _, level := range []config.AlertLevel{config.AlertWarn, config.AlertError} {
		e := Event{Level: level, Resolved: true, Text: "web is healthy"}.sanitized("n1", at)
		const title = "[office via n2] RESOLVED: web is healthy"
		m := &mailer{sender: office}
		hook := (&webhook{sender: office}).body(e)
		env := strings.Join(e.environment(office), "\n")
		for _, text := range []string{m.subject([]Event{e}), m.body([]Event{e}), string(hook), e.jsonLine(office), env} {
			if !strings.Contains(text, "RESOLVED") || strings.Contains(strings.ToLower(text), string(level)) {
				t.Errorf("a recovery from %s is sent as\n%s", level, text)
			}
		}
		var got struct {
			Text     string
			Resolved bool
		}
		if err := json.Unmarshal(hook, &got); err != nil || got.Text != title || !got.Resolved {
			t.Errorf("the webhook gets %s (%v)", hook, err)
		}
		if got := m.subject([]Event{{Level: config.AlertInfo}, e}); got != title+" (and 1 more)" {
			t.Errorf("after a routine event the subject is %q", got)
		}
		if got := m.subject([]Event{e, move}); !strings.Contains(got, "] WARN: ") {
			t.Errorf("with a new warning the subject is %q", got)
		}
	}
}

func TestAlertsQuoteNoProgram(t *testing.T) {
	const row = "Duplicate entry 'CANARY'"
	s := sender{Cluster: "office", Node: "n2", Alert: "ops"}
	for _, c := range []struct {
		event Event
		hint  string
	}{
		{Event{Incident: "1", Cause: "error 1062", Output: row}, "on n2: haven status"},
		{Event{Incident: "1", More: []problem.Problem{{Cause: "error 1062", Output: row}}}, "on n2: haven status"},
		{Event{Text: "error 1062", Output: row}, "on n2: haven history"},
	} {
		e := c.event.sanitized(s.Node, time.Now())
		for via, text := range map[string]string{
			"mail":        e.mailText(),
			"webhook":     string((&webhook{sender: s}).body(e)),
			"input":       e.jsonLine(s),
			"environment": strings.Join(e.environment(s), "\n"),
		} {
			if strings.Contains(text, "CANARY") || !strings.Contains(text, "1062") || !strings.Contains(text, c.hint) {
				t.Errorf("%s: %s", via, text)
			}
		}
	}
}
