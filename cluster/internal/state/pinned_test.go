package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/test/repository/pinned"
)

// What goes into the log and its snapshots.
func TestPinnedFormats(t *testing.T) {
	values := map[string]any{"entry": encodedEntry{}, "snapshot": State{}}
	for kind, recordType := range recordTypes {
		values["record-"+kind] = reflect.Zero(recordType).Interface()
	}
	pinned.JSON(t, values)
	// Whoever raises one of these must go on writing the old format until all nodes know the new one.
	pinned.Lines(t, "formats.txt", []string{fmt.Sprintf("entry %d, snapshot %d", entryFormat, snapshotFormat)})
}

// All nodes must come to the same state, whatever their versions. Each line of entries.jsonl is an entry of the log,
// and a state that it has been applied to.
func TestPinnedEntries(t *testing.T) {
	var today, sampled []string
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
			sampled = append(sampled, kind)
			if r, ok := entry.Records[0].(*RequestRecord); ok {
				kind += " " + string(r.Request.Verb)
				sampled = append(sampled, kind)
			}
			before := facts(t, s)
			s.Apply(sample.Index, entry, func(Record, bool) {})
			today = append(today, fmt.Sprintf("%s:%d %s", pinned.Name(path), i+1, kind))
			for _, change := range changedFacts(before, facts(t, s)) {
				today = append(today, fmt.Sprintf("%s:%d %s: %s", pinned.Name(path), i+1, kind, change))
			}
		}
	}
	pinned.Lines(t, "effects.txt", today)

	kinds := slices.Collect(maps.Keys(recordTypes))
	for name := range requestAppliers {
		kinds = append(kinds, "order "+string(name))
	}
	for _, kind := range kinds {
		if !slices.Contains(sampled, kind) {
			t.Errorf("the entry %q has no sample: add one to entries.jsonl in this version's folder, and run make -C test pin", kind)
		}
	}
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
