package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/test/repository/pinned"
)

// What goes into the log and its snapshots.
func TestPinnedFormats(t *testing.T) {
	values := map[string]any{"entry": encodedEntry{}, "snapshot": State{}}
	for kind, recordType := range recordTypes {
		values["record-"+kind] = reflect.Zero(recordType).Interface()
	}
	pinned.JSON(t, values)

	var formats []string
	for v := api.OldestVersion; v <= api.NewestVersion; v++ {
		formats = append(formats, fmt.Sprintf("entry %d, snapshot %d", entryFormat(v), v))
	}
	pinned.Lines(t, "formats.txt", formats)
}

// entrySample is a line of entries.jsonl: an entry of the log, and a state that it has been applied to.
type entrySample struct {
	Index uint64          `json:"index"`
	Entry json.RawMessage `json:"entry"`
	State json.RawMessage `json:"state"`
}

func readEntrySamples(t *testing.T, path string) (samples []entrySample) {
	t.Helper()
	for line := range bytes.Lines(pinned.Read(t, path)) {
		var sample entrySample
		if err := json.Unmarshal(line, &sample); err != nil {
			t.Fatal(err)
		}
		samples = append(samples, sample)
	}
	return samples
}

// rewriteEntrySamples encodes this version's samples again. It drops the fields, and the kinds of
// records and requests, that no longer exist. A field with a new name or type must be edited by hand.
func rewriteEntrySamples(t *testing.T, path string) {
	var text []byte
	for i, sample := range readEntrySamples(t, path) {
		s, err := Unmarshal(sample.State)
		entry, err2 := UnmarshalEntry(sample.Index, sample.Entry)
		if err := cmp.Or(err, err2); err != nil {
			t.Fatalf("%s:%d: %v; edit or delete that field in the sample", path, i+1, err)
		}
		entry.Records = slices.DeleteFunc(entry.Records, func(r Record) bool {
			request, ok := r.(*RequestRecord)
			return ok && requestAppliers[request.Request.Verb] == nil
		})
		if len(entry.Records) > 0 {
			rewritten := entrySample{Index: sample.Index, Entry: entry.Marshal(), State: s.Marshal()}
			text = fmt.Appendf(text, "%s\n", mustMarshal(rewritten))
		}
	}
	pinned.Write(t, "entries.jsonl", text)
}

// All nodes must come to the same state, whatever their versions.
func TestPinnedEntries(t *testing.T) {
	var today, sampled []string
	for _, path := range pinned.Files(t, "entries.jsonl") {
		if pinned.Writing() && path == pinned.CurrentFile("entries.jsonl") {
			rewriteEntrySamples(t, path)
		}
		for i, sample := range readEntrySamples(t, path) {
			s, err := Unmarshal(sample.State)
			entry, err2 := UnmarshalEntry(sample.Index, sample.Entry)
			if err := cmp.Or(err, err2); err != nil {
				t.Fatalf("%s:%d: %v; %s", path, i+1, err, pinned.Advice)
			}
			if len(entry.Records) == 0 {
				t.Fatalf("%s:%d: this kind of record is gone; %s", path, i+1, pinned.Advice)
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
