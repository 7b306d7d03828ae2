package legacy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/test/repository/pinned"
)

// Each line of entries.jsonl is an entry of the log, and a state that it has been applied to. effects.txt has the effects
// as version 0.3.0 recorded them.
func TestPinnedEntries(t *testing.T) {
	var today []string
	for _, path := range pinned.Files(t, "entries.jsonl") {
		for i, line := range slices.Collect(strings.Lines(string(pinned.Read(t, path)))) {
			var sample struct {
				Index        uint64
				Entry, State json.RawMessage
			}
			if err := json.Unmarshal([]byte(line), &sample); err != nil {
				t.Fatal(err)
			}
			s, err := Unmarshal(sample.State)
			entry, err2 := UnmarshalEntry(sample.Index, sample.Entry)
			if err := cmp.Or(err, err2); err != nil {
				t.Fatalf("%s:%d: %v", path, i+1, err)
			}
			kind := kindOf(entry.Records[0])
			if len(entry.Records) > 1 {
				kind = "batch"
			}
			if r, ok := entry.Records[0].(*OrderRecord); ok {
				kind += " " + string(r.Order.Verb)
			}
			before := facts(t, s)
			s.Apply(sample.Index, entry, func(Record, bool) {})
			today = append(today, fmt.Sprintf("%s:%d %s", pinned.Name(path), i+1, kind))
			for _, change := range changedFacts(before, facts(t, s)) {
				today = append(today, fmt.Sprintf("%s:%d %s: %s", pinned.Name(path), i+1, kind, change))
			}
		}
	}
	today = append(today, "v0.3.0/entries.jsonl:1 activate: .pending.config.no_quorum is gone") // that setting is no longer read
	pinned.Lines(t, "effects.txt", today)
}

// facts lists the values of a state, without the sentences, which are for people.
func facts(t *testing.T, s *State) []string {
	return slices.DeleteFunc(pinned.Flatten(t, "", json.RawMessage(s.Marshal())), func(line string) bool {
		return strings.Count(line, " ") > 2 || strings.HasPrefix(line, ".history")
	})
}

func changedFacts(before, after []string) (changes []string) {
	for _, line := range after {
		if !slices.Contains(before, line) {
			changes = append(changes, line)
		}
	}
	for _, line := range before {
		path, _, _ := strings.Cut(line, "= ")
		if !slices.ContainsFunc(after, func(l string) bool { return strings.HasPrefix(l, path) }) {
			changes = append(changes, path+"is gone")
		}
	}
	return changes
}

// kindOf returns the name of a record's kind in the log.
func kindOf(r Record) string {
	for kind, recordType := range recordTypes {
		if recordType == reflect.TypeOf(r).Elem() {
			return kind
		}
	}
	return ""
}
