package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"haven/cluster/internal/consensus"
	"haven/cluster/internal/state"
	"haven/cluster/protocol"
	"haven/test/pinned"
)

// What goes over the wire and into the store.
func TestPinnedFormats(t *testing.T) {
	pinned.JSON(t, map[string]any{"message": protocol.Message{}, "entry": state.Record{Parts: []*state.Record{{Kind: state.RecordGrant}}}, "voters": consensus.ChangeContext{},
		"snapshot": state.State{}, "store": protocol.Store{}})
	// Whoever raises one of these must go on writing the old format until all nodes know the new one.
	pinned.Lines(t, "formats.txt", []string{fmt.Sprintf("message %d, entry %d, snapshot %d", protocol.MessageFormat, state.RecordFormat, state.StateFormat)})
	var kinds []string
	for f := range reflect.TypeFor[protocol.Message]().Fields() {
		if k := f.Type.Kind(); k == reflect.Pointer || k == reflect.Slice {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			kinds = append(kinds, name)
		}
	}
	pinned.Kinds(t, "messages.txt", kinds)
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
			s, err := state.Unmarshal(sample.State)
			r, err2 := consensus.ReadRecord(&pb.Entry{Data: sample.Entry})
			if err := cmp.Or(err, err2); err != nil {
				t.Fatalf("%s:%d: %v", path, i+1, err)
			}
			kind := r.Kind
			if r.Order != nil {
				kind += " " + string(r.Order.Verb)
			}
			sampled = append(sampled, r.Kind, kind)
			before := facts(t, s)
			s.ApplyEntry(sample.Index, r, func(*state.Record, bool) {})
			today = append(today, fmt.Sprintf("%s:%d %s", pinned.Name(path), i+1, kind))
			for _, change := range changedFacts(before, facts(t, s)) {
				today = append(today, fmt.Sprintf("%s:%d %s: %s", pinned.Name(path), i+1, kind, change))
			}
		}
	}
	pinned.Lines(t, "effects.txt", today)

	var kinds []string
	for _, value := range pinned.Constants(t, "record") {
		if kind, err := strconv.Unquote(value); err == nil {
			kinds = append(kinds, kind)
		}
	}
	for name := range state.OrderAppliers {
		kinds = append(kinds, state.RecordOrder+" "+string(name))
	}
	for _, kind := range kinds {
		if !slices.Contains(sampled, kind) {
			t.Errorf("the entry %q has no sample: add one to entries.jsonl in this version's folder, and run make pin", kind)
		}
	}
}

// facts lists the values of a state, without the sentences, which are for people.
func facts(t *testing.T, s *state.State) []string {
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
