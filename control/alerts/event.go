// Package alerts notifies operators: it runs programs, sends mail and calls webhooks, as
// configured in [alerts.NAME]. Delivery never blocks the rest of the daemon.
package alerts

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// Event is something that an alert can report.
type Event struct {
	Kind     config.AlertKind  `json:"kind"`
	What     string            `json:"event"` // keyword for programs: moved, failed, down, …
	Level    config.AlertLevel `json:"level"` // empty: info
	Group    string            `json:"group,omitempty"`
	Resource string            `json:"resource,omitempty"`
	Node     string            `json:"node,omitempty"` // where it happened, or the node that it is about
	By       string            `json:"by,omitempty"`   // who ordered it
	Text     string            `json:"text"`           // a sentence
	At       time.Time         `json:"time"`           // zero: when it is sent
	// Fields are further details for programs. Their names are letters, digits
	// and underscores.
	Fields map[string]string `json:"fields,omitempty"`

	// Condition names a state, such as a server being down, that begins with this
	// event, or ends with it if Resolved is set. A state that has already begun is
	// sent again only by alerts with a repeat. Empty: a one-off event.
	Condition string `json:"-"`
	Resolved  bool   `json:"-"`
	// Debounce delays the report of an end. If the state begins again within that
	// time, it counts as never having ended, and is reported only if its level is
	// higher. Zero: no delay.
	Debounce time.Duration `json:"-"`
}

// sender identifies the origin of an alert.
type sender struct {
	Cluster string `json:"cluster"`
	Node    string `json:"sender"` // the sending node
	Alert   string `json:"alert"`  // of [alerts.NAME]
}

// maxText is how many bytes of a text are passed on: a program's environment is limited.
const maxText = 4096

// sanitize makes text safe for an environment variable and for one line of a
// mail.
func sanitize(text string) string {
	if len(text) > maxText {
		text = text[:maxText] + "…"
	}
	text = strings.Map(func(r rune) rune {
		isControl := r < ' ' || r == 0x7f
		if isControl && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", " ")
}

// sanitized returns the event with sanitised texts and with defaults filled in.
func (e Event) sanitized(now time.Time) Event {
	for _, s := range []*string{&e.What, &e.Group, &e.Resource, &e.Node, &e.By, &e.Text} {
		*s = sanitize(*s)
	}
	if e.Level == "" {
		e.Level = config.AlertInfo
	}
	if e.At.IsZero() {
		e.At = now
	}
	fields := make(map[string]string, len(e.Fields))
	for k, v := range e.Fields {
		if name := fieldName(k); name != "" {
			fields[name] = sanitize(v)
		}
	}
	e.Fields = fields
	return e
}

// fieldName makes a name safe for an environment variable.
func fieldName(name string) string {
	return strings.Trim(strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9':
			return r
		}
		return '_'
	}, name[:min(len(name), 64)]), "_")
}

// environment returns the event as environment variables.
func (e Event) environment(s sender) []string {
	env := []string{
		"HAVEN_CLUSTER=" + s.Cluster, "HAVEN_SENDER=" + s.Node, "HAVEN_ALERT=" + s.Alert,
		"HAVEN_KIND=" + string(e.Kind), "HAVEN_EVENT=" + e.What, "HAVEN_LEVEL=" + string(e.Level),
		"HAVEN_GROUP=" + e.Group, "HAVEN_RESOURCE=" + e.Resource, "HAVEN_NODE=" + e.Node, "HAVEN_BY=" + e.By,
		"HAVEN_TEXT=" + e.Text, "HAVEN_TIME=" + e.At.Format(time.RFC3339),
	}
	for _, name := range slices.Sorted(maps.Keys(e.Fields)) {
		env = append(env, "HAVEN_FIELD_"+strings.ToUpper(name)+"="+e.Fields[name])
	}
	return env
}

// jsonLine returns the event as one line of JSON, for a program's standard input.
func (e Event) jsonLine(s sender) string {
	b, err := json.Marshal(struct {
		sender
		Event
	}{s, e})
	if err != nil {
		panic("alerts: an Event is always marshallable: " + err.Error())
	}
	return string(b) + "\n"
}

// mailLine formats the event for a mail.
func (e Event) mailLine() string {
	return e.At.Format("15:04:05") + "  " + strings.ToUpper(string(e.Level)) + "  " + e.sentence()
}

// sentence returns Text, with its subject and its operator.
func (e Event) sentence() string {
	text := ""
	if subject := strings.Trim(e.Group+"/"+e.Resource, "/"); subject != "" && !strings.Contains(e.Text, subject) {
		text += subject + ": "
	}
	text += e.Text
	if e.By != "" && !strings.Contains(e.Text, e.By) {
		text += " (ordered by " + e.By + ")"
	}
	return text
}

// lostEvent reports n dropped events.
func lostEvent(n uint64, node string, now time.Time) Event {
	return Event{Kind: config.AlertNode, What: "dropped", Level: config.AlertWarn, Node: node, At: now,
		Text: fmt.Sprintf("%d earlier events were dropped: the alert queue on %s was full; haven history has them",
			n, node),
		Fields: map[string]string{"dropped": fmt.Sprint(n)}}
}
