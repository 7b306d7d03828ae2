package alerts

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// resolvedLabel replaces the level in the text of a recovery.
const resolvedLabel = "RESOLVED"

// label returns ERROR, WARN, INFO or RESOLVED.
func (e Event) label() string {
	if e.Resolved {
		return resolvedLabel
	}
	return strings.ToUpper(string(e.Level))
}

// headline returns Text, with the event's group and operator unless Text names them.
func (e Event) headline() string {
	text := e.Text
	subject := strings.Trim(e.Group+"/"+e.Resource, "/")
	if e.Incident == "" && subject != "" && !strings.Contains(text, subject) {
		text = subject + ": " + text
	}
	if e.By != "" && !strings.Contains(text, e.By) {
		text += " (by " + e.By + ")"
	}
	return text
}

// title is the first line of a chat message, and the subject of a mail. It names the sender, because the sides
// of a network partition report different views.
func (e Event) title(s sender) string {
	return fmt.Sprintf("[%s via %s] %s: %s", s.Cluster, s.Node, e.label(), e.headline())
}

// details returns the labelled lines that follow the headline.
func (e Event) details() []string {
	lines := labelled("groups", e.groupNames())
	lines = append(lines, explain(problem.Problem{Cause: e.Cause, Impact: e.Impact, Fix: e.Fix})...)
	for _, p := range e.More {
		lines = append(lines, labelled("also", p.Headline)...)
		lines = append(lines, explain(p)...)
	}
	return lines
}

func explain(p problem.Problem) []string {
	return slices.Concat(
		labelled("cause", p.Cause),
		labelled("impact", p.Impact),
		labelled("fix", p.Fix),
	)
}

// maxNamedGroups is how many groups a text names. Programs get all.
const maxNamedGroups = 50

// groupNames lists the affected groups, or returns "" if the headline names the only one.
func (e Event) groupNames() string {
	switch {
	case slices.Equal(e.Groups, []string{e.Group}):
		return ""
	case len(e.Groups) > maxNamedGroups:
		return fmt.Sprintf("%s and %d more", strings.Join(e.Groups[:maxNamedGroups], ", "), len(e.Groups)-maxNamedGroups)
	}
	return strings.Join(e.Groups, ", ")
}

// labelled puts a label before each line of a text.
func labelled(label, text string) []string {
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, label+": "+sanitize(line))
	}
	return lines
}

// oneLine returns the headline and the details in one line, for programs and logs.
func (e Event) oneLine() string {
	text := e.Text
	if e.Resolved {
		text = resolvedLabel + ": " + text
	}
	return sanitize(strings.Join(append([]string{text}, e.details()...), "; "))
}

// chatText returns the title and the details on separate lines.
func (e Event) chatText(s sender) string {
	return phrase.Truncate(strings.Join(append([]string{e.title(s)}, e.details()...), "\n"), maxText)
}

// mailText returns the event as a paragraph of a mail.
func (e Event) mailText() string {
	first := e.At.Format("15:04:05") + "  " + e.label() + "  " + e.headline()
	return strings.Join(append([]string{first}, e.details()...), "\n    ")
}

// payload is an event as programs and webhooks get it.
type payload struct {
	sender
	Event
	Headline string `json:"headline"`
}

func (e Event) payload(s sender) payload {
	p := payload{sender: s, Event: e, Headline: e.Text}
	p.Text = e.oneLine()
	if e.Resolved {
		p.Level = config.AlertInfo // the problem's level has only selected the recipients
	}
	return p
}

// environment returns the event as environment variables.
func (e Event) environment(s sender) []string {
	p := e.payload(s)
	env := []string{
		"HAVEN_CLUSTER=" + s.Cluster, "HAVEN_SENDER=" + s.Node, "HAVEN_ALERT=" + s.Alert,
		"HAVEN_KIND=" + string(e.Kind), "HAVEN_EVENT=" + e.What, "HAVEN_LEVEL=" + string(p.Level),
		"HAVEN_RESOLVED=" + fmt.Sprint(e.Resolved), "HAVEN_CODE=" + sanitize(string(e.Code)), "HAVEN_INCIDENT=" + sanitize(e.Incident),
		"HAVEN_GROUPS=" + sanitize(strings.Join(e.Groups, " ")),
		"HAVEN_GROUP=" + e.Group, "HAVEN_RESOURCE=" + e.Resource, "HAVEN_NODE=" + e.Node, "HAVEN_BY=" + e.By,
		"HAVEN_SUBJECT=" + sanitize(e.title(s)), "HAVEN_CAUSE=" + joinLines(e.Cause), "HAVEN_FIX=" + joinLines(e.Fix),
		"HAVEN_TEXT=" + p.Text, "HAVEN_TIME=" + e.At.Format(time.RFC3339),
	}
	for _, name := range slices.Sorted(maps.Keys(e.Fields)) {
		env = append(env, "HAVEN_FIELD_"+strings.ToUpper(name)+"="+e.Fields[name])
	}
	return env
}

func joinLines(text string) string { return sanitize(strings.ReplaceAll(text, "\n", "; ")) }

// jsonLine returns the event as one line of JSON, for a program's standard input.
func (e Event) jsonLine(s sender) string { return string(mustMarshal(e.payload(s))) + "\n" }

func mustMarshal(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic("alerts: an Event is always marshallable: " + err.Error())
	}
	return b
}
