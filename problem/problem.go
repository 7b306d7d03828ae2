// Package problem has the one value that says what is wrong. The validation of a file, haven doctor, the check of a
// change, resource agents and the status all return a [Problem].
//
// Each kind of problem has a [Code], which is declared once, beside the code that finds it:
//
//	var addressMissing = problem.Declare("address-missing", problem.Kind{
//		Meaning: "A node does not have one of the addresses that `[nodes]` lists for it.",
//		Advice:  "Assign the address to the node permanently, or correct `[nodes]`.",
//	})
//
// Programs decide by the code, the subject and the level, never by a text. The package has no clock and does no I/O.
package problem

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"haven/internal/diag"
	"haven/internal/phrase"
)

// Level is a severity. Its values are the exit codes of a Nagios plugin, and of `haven status -s`.
type Level int

// The levels, from best to worst.
const (
	OK   Level = 0 // nothing is wrong; a problem of this level only informs
	Warn Level = 1 // the groups run, but there is a fault or less redundancy; a file or a change is usable
	Crit Level = 2 // a wanted group is down, or the cluster cannot decide; a file or a change is refused
)

// String returns OK, WARN or CRIT.
func (l Level) String() string {
	switch l {
	case OK:
		return "OK"
	case Warn:
		return "WARN"
	}
	return "CRIT"
}

// Output is text that Haven has not written itself. It may contain a secret, so read-only users do not see it.
type Output = diag.Output

// Subject is what a problem is about. The zero value is the whole cluster. A subject has nothing that changes while
// the problem lasts, such as a count.
type Subject struct {
	// Group is the group that the problem concerns, if any.
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"`
	Node     string `json:"node,omitempty"`
	Peer     string `json:"peer,omitempty"` // the node at the other end of a link or path from Node
	// Part tells apart the problems of one code that have the same other fields: a check, a hook, a port. An
	// acknowledgement covers a whole Key, so different faults need different parts. It is never derived from a message.
	Part string `json:"part,omitempty"`
}

// Names returns the fields that are not empty, in their order.
func (s Subject) Names() []string {
	all := []string{s.Group, s.Resource, s.Node, s.Peer, s.Part}
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}

// PartOf returns a short Subject.Part for a set of names or facts that is too large or too private to show.
func PartOf(facts ...string) string {
	sorted := slices.Sorted(slices.Values(facts))
	return fmt.Sprintf("%.3x", sha256.Sum256([]byte(strings.Join(sorted, "\x00"))))
}

// Key identifies a problem over time, although its level and its texts change.
type Key struct {
	Code Code `json:"code"`
	Subject
}

// Words returns the code and the subject's names, as haven problem ack takes them.
func (k Key) Words() []string { return append([]string{string(k.Code)}, k.Names()...) }

// String returns the Words with spaces between them.
func (k Key) String() string { return strings.Join(k.Words(), " ") }

// MaxHeadline is the longest headline in the status, in characters. With its level the headline fits a line of 100
// characters.
const MaxHeadline = 100 - len("CRIT: ")

// Problem is one fault, with its cause and its fix. In the status only Output quotes other programs: everything else is
// Haven's own text, which read-only users may see. Problems can be compared with ==.
type Problem struct {
	// Code identifies the kind of problem. Together with "group", "resource", "node", "peer" and "part" it identifies
	// the problem itself.
	Code Code `json:"code"`
	Subject
	Place // zero unless the problem is in a file

	// Level is 1 for a warning, and 2 for a critical problem.
	Level Level `json:"level"`
	// Headline says what is wrong, in one short line.
	//
	// It has no full stop.
	Headline string `json:"text"`
	// Cause says why, if that is known, with one line for each cause.
	Cause string `json:"cause,omitempty"`
	// Output is what an agent, a script or a server has printed.
	Output Output `json:"output,omitempty"`
	// Impact says what follows from the problem, unless that is obvious.
	Impact string `json:"impact,omitempty"`
	// Fix says what to do, with one line for each step or alternative.
	//
	// A command ends its line, and its words are quoted for a shell, so that it can be pasted.
	Fix string `json:"fix,omitempty"`
	// Plural is what a headline says of several groups or nodes that have this problem, such as "are DOWN". If Plural
	// is empty, the problem is not merged with others for display.
	Plural string `json:"plural,omitempty"`

	Since int64 `json:"since,omitempty"` // the problem's newest occurrence, in Unix milliseconds, where that is known
	Retry int64 `json:"retry,omitempty"` // next automatic retry, in Unix milliseconds
}

// Key returns the code and the subject.
func (p Problem) Key() Key { return Key{Code: p.Code, Subject: p.Subject} }

// Brief returns the headline and the cause in one line. It quotes no other program.
func (p Problem) Brief() string { return joinLine(p.Headline, p.Cause) }

// OneLine returns the headline, the cause and the output in one line, for logs.
func (p Problem) OneLine() string { return joinLine(p.Brief(), string(p.Output)) }

func joinLine(text, detail string) string {
	if detail != "" {
		text += ": " + detail
	}
	return strings.ReplaceAll(text, "\n", "; ")
}

// String returns the whole problem on several lines: file and line, the headline, the excerpt with a caret, and the
// labelled details.
func (p Problem) String() string {
	var b strings.Builder
	b.WriteString(p.position() + p.Headline + p.quote())
	for cause := range strings.Lines(p.Cause) {
		b.WriteString("\n  cause: " + strings.TrimSuffix(cause, "\n"))
	}
	// The other details stay in one piece: a fix may be a file to paste.
	for _, detail := range [][2]string{{"output", string(p.Output)}, {"impact", p.Impact}, {"fix", p.Fix}} {
		if label, text := detail[0], detail[1]; text != "" {
			b.WriteString("\n  " + label + ": " + text)
		}
	}
	return b.String()
}

// Fit returns p with a headline of at most MaxHeadline characters. A longer one is shortened, and repeated in full as
// the first cause.
func (p Problem) Fit() Problem {
	if Fits(p.Headline) {
		return p
	}
	p.Cause = strings.TrimSuffix(p.Headline+"\n"+p.Cause, "\n")
	p.Headline = phrase.Shorten(p.Headline, MaxHeadline)
	return p
}

// Fits reports whether a text is short enough for a headline in the status.
func Fits(headline string) bool {
	return utf8.RuneCountInString(headline) <= MaxHeadline && !strings.Contains(headline, "\n")
}
