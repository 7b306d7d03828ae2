// Package alerts notifies operators: it runs programs, sends mail and calls webhooks, as
// configured in [alerts.NAME]. Delivery never blocks the rest of the daemon.
package alerts

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/problem"
)

// Event is something that an alert can report.
type Event struct {
	Kind  config.AlertKind  `json:"kind"`
	What  string            `json:"event"` // keyword for programs: moved, failed, down, …
	Level config.AlertLevel `json:"level"` // empty: info. A recovery has its problem's level
	// Code is the code of the problem, and Incident is the same in an alert and in its RESOLVED message. A one-off
	// event has neither.
	Code     problem.Code `json:"code,omitempty"`
	Incident string       `json:"incident,omitempty"`
	// Groups are all groups that the incident affects.
	Groups []string `json:"groups,omitempty"`

	Group    string    `json:"group,omitempty"`
	Resource string    `json:"resource,omitempty"`
	Node     string    `json:"node,omitempty"` // the node where the event happened, or that the event is about
	By       string    `json:"by,omitempty"`   // the operator
	Text     string    `json:"text"`           // the headline
	At       time.Time `json:"time"`           // zero: the time of sending
	// Resolved marks a recovery. It is labelled RESOLVED, and goes to the alerts that got the problem.
	Resolved bool `json:"resolved"`
	// These fields explain Text, as in a problem.Problem. No Output is delivered: see withoutOutput.
	Cause  string            `json:"cause,omitempty"`
	Output api.Output        `json:"output,omitempty"`
	Impact string            `json:"impact,omitempty"`
	Fix    string            `json:"fix,omitempty"`
	More   []problem.Problem `json:"more,omitempty"` // further problems of the incident
	// Fields are further details for programs. Their names are letters, digits
	// and underscores.
	Fields map[string]string `json:"fields,omitempty"`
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
	text = strings.Map(func(r rune) rune {
		isControl := r < ' ' || r == 0x7f
		if isControl && r != '\n' && r != '\t' {
			return -1
		}
		return r
	}, strings.ToValidUTF8(phrase.Truncate(text, maxText), "?"))
	return strings.ReplaceAll(strings.TrimSpace(text), "\n", " ")
}

// withoutOutput returns the event with Haven's own words alone, and says where the rest is. What a program has printed
// may quote a password or the rows of a database, and an alert ends up in mailboxes and chats.
func (e Event) withoutOutput(sender string) Event {
	hasOutput := func(p problem.Problem) bool { return p.Output != "" }
	if e.Output == "" && !slices.ContainsFunc(e.More, hasOutput) {
		return e
	}
	command := "haven history"
	if e.Incident != "" {
		command = "haven status"
	}
	e.Fix = strings.TrimPrefix(e.Fix+"\nfor the details, run as root on "+sender+": "+command, "\n")
	return diag.Hide(e)
}

// sanitized returns the event as the node sender delivers it: with sanitised texts, and with defaults filled in.
func (e Event) sanitized(sender string, now time.Time) Event {
	e = e.withoutOutput(sender)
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

// lostEvent reports n dropped events.
func lostEvent(n uint64, node string, now time.Time) Event {
	return Event{Kind: config.AlertNode, What: "dropped", Level: config.AlertWarn, Node: node, At: now,
		Text:   fmt.Sprintf("%d earlier events were dropped: the alert queue on %s was full", n, node),
		Fix:    "run haven history to see them",
		Fields: map[string]string{"dropped": fmt.Sprint(n)}}
}
