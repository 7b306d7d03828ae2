package protocol

import (
	"bytes"
	"errors"
	"strings"

	"haven/problem"
)

// WitnessProgress is what a witness has stored. Each Answer of a witness includes it.
type WitnessProgress struct {
	StateIndex uint64 `json:"b"` // the index of the newest public state that the witness has received
	Snapshot   uint64 `json:"s"` // the index of the witness's sealed snapshot
	Key        string `json:"k"` // the KeyMark of that snapshot
}

// These constants limit a witness's packet. An honest witness stays below half of each limit.
const (
	maxWitnessMessages = 24
	maxWitnessValues   = 400
)

// DecodeWitnessPacket is DecodePacket for a sender that may be hostile. It refuses long lists: three
// bytes of JSON can become hundreds in memory. The core accepts these messages only if From is a witness.
func DecodeWitnessPacket(b []byte) ([]Message, error) {
	if bytes.Count(b, []byte("\n")) >= maxWitnessMessages || bytes.Count(b, []byte(",")) >= maxWitnessValues {
		return nil, errors.New("decode message: it has more values than a witness sends")
	}
	messages, err := DecodePacket(b)
	for i := range messages {
		messages[i].Untrusted = true
	}
	return messages, err
}

// SanitizeWitness returns the part of an answer that a witness may send: nothing about groups, fencing or lineages.
func (a *Answer) SanitizeWitness(witness string) *Answer {
	progress := WitnessProgress{
		StateIndex: a.WitnessProgress.StateIndex,
		Snapshot:   a.WitnessProgress.Snapshot,
		Key:        SanitizeWord(a.WitnessProgress.Key),
	}
	return &Answer{
		Term:            a.Term,
		Heartbeat:       a.Heartbeat,
		NoMajority:      a.NoMajority,
		Sent:            a.Sent,
		Applied:         a.Applied,
		View:            a.View,
		AppliedInMemory: a.AppliedInMemory,
		Busy:            a.Busy,
		Leaderless:      a.Leaderless,
		Extensions:      a.Extensions,
		WitnessProgress: progress,
		Version:         a.Version, Base: a.Base, Problems: sanitizeProblems(witness, a.Problems),
		Probed:  a.Probed,
		Leaving: a.Leaving,
		Disk:    DiskState{Fault: sanitize(a.Disk.Fault, ""), Latency: a.Disk.Latency},
	}
}

// sanitizeProblems returns the problems that a witness may report: known ones, about itself. None is critical, because
// a witness runs no groups.
func sanitizeProblems(witness string, found []problem.Problem) []problem.Problem {
	var known []problem.Problem
	for _, p := range found {
		if !p.Code.Known() {
			continue
		}
		known = append(known, problem.Problem{
			Code:     p.Code,
			Part:     SanitizeWord(p.Part),
			Level:    min(max(p.Level, problem.OK), problem.Warn),
			Headline: sanitize(p.Headline, prose),
			Plural:   sanitize(p.Plural, prose),
			Cause:    sanitize(p.Cause, prose+"\n"),
			Output:   problem.Output(sanitize(string(p.Output), prose)),
			Impact:   sanitize(p.Impact, prose+"\n"),
			Fix:      sanitize(p.Fix, "[]\n"), // operators paste this text into a shell
		})
	}
	return LimitProblems(witness, known)
}

// maxWitnessText is the longest text that is accepted from a witness, in bytes.
const maxWitnessText = 300

// prose has the characters that sanitize lets pass in a sentence, but not in a command.
const prose = "'();[]"

// sanitize truncates a witness's text, and replaces whatever a terminal or a shell would act on, except allowed.
func sanitize(text, allowed string) string {
	allowed += " .,:/_-+=%@"
	return strings.Map(func(c rune) rune {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', strings.ContainsRune(allowed, c):
			return c
		}
		return '_'
	}, text[:min(len(text), maxWitnessText)])
}

// SanitizeWord makes a name or a path from a witness safe to print.
func SanitizeWord(text string) string { return strings.ReplaceAll(sanitize(text, ""), " ", "_") }
