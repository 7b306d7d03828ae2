package state

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
	"haven/test/repository/pinned"
)

func stateOf050() *State {
	s := New(config.Cluster{Nodes: []config.Node{{Name: "n1", Votes: 1}}}, "digest", "l")
	s.ClusterVersion = api.OldestVersion
	return s
}

// Version 0.5.0 reads entries of format 4 and snapshots of format 5, and refuses higher ones.
func TestFormatsFollowTheClusterVersion(t *testing.T) {
	s := stateOf050()
	check := func(when string, record Record, wantEntry, wantSnapshot string) {
		t.Helper()
		if got := s.NewEntry(0, []Record{record}).Marshal(); !bytes.HasPrefix(got, []byte(wantEntry)) {
			t.Errorf("%s: the entry is %s, want %s…", when, got, wantEntry)
		}
		for _, got := range [][]byte{s.Marshal(), s.Public(0).Marshal()} {
			if !bytes.HasPrefix(got, []byte(wantSnapshot)) {
				t.Errorf("%s: the snapshot is %.20s, want %s…", when, got, wantSnapshot)
			}
		}
	}
	upgrade := &UpgradeRecord{Version: 6}
	check("before", &OutageRecord{}, `{"v":4,`, `{"format":5,`)
	check("the upgrade itself", upgrade, `{"v":6,`, `{"format":5,`)
	s.Apply(2, s.NewEntry(0, []Record{upgrade}), func(Record, bool) {})
	check("afterwards", &OutageRecord{}, `{"v":6,`, `{"format":6,`)
}

func TestUpgradeReplacesTheStateOnlyIfNothingCameBetween(t *testing.T) {
	coordinators := stateOf050()
	coordinators.Nodes["n1"].ThawIndex = 5
	record := &UpgradeRecord{Version: 6, State: coordinators.Marshal(), Prev: 7}
	for index, replaces := range map[uint64]bool{8: true, 9: false} {
		s := stateOf050()
		s.Apply(index, s.NewEntry(0, []Record{record}), func(Record, bool) {})
		if (s.Node("n1").ThawIndex == 5) != replaces || (s.ClusterVersion == 6) != replaces {
			t.Errorf("as entry %d: version %v, node %+v", index, s.ClusterVersion, s.Node("n1"))
		}
	}
}

// laterRecord is a kind of record that a later version might introduce.
type laterRecord struct {
	OutageRecord
	Node string `json:"node" since:"99"`
}

func TestNewRecordsWaitForTheClusterVersion(t *testing.T) {
	s := stateOf050()
	s.ClusterVersion = api.PreviousVersion
	if novelty, ok := s.Lacks(&laterRecord{Node: "n1"}); !ok || novelty.Since != 99 {
		t.Errorf("a new record before the upgrade: got %+v, %t", novelty, ok)
	}
	if res := s.RejectNovelty(api.Request{Verb: api.RequestConfig, Config: &s.Config}); res != nil {
		t.Errorf("a request of the previous release is refused: %s", res.Text)
	}
	s.ClusterVersion = 99
	if _, ok := s.Lacks(&laterRecord{Node: "n1"}); ok {
		t.Error("a new record is held back after the upgrade")
	}
}

// earlierSamples returns the paths of a sample file in the releases before NewestVersion, the oldest first.
func earlierSamples(t *testing.T, name string) []string {
	t.Helper()
	return slices.DeleteFunc(pinned.Files(t, name), func(path string) bool {
		return strings.HasPrefix(pinned.Name(path), "v"+api.NewestVersion.String()+".")
	})
}

// An older daemon drops the fields and the kinds of records that it does not know. So whatever the previous release has
// not pinned needs the tag "since", by which Lacks finds it. That includes the fields of a request and of the
// configuration.
func TestPinnedNewFieldsNameTheirVersion(t *testing.T) {
	released := map[string]map[string]any{}
	for _, path := range earlierSamples(t, "json.txt") {
		for line := range strings.Lines(string(pinned.Read(t, path))) {
			name, sample, _ := strings.Cut(line, " ")
			var fields map[string]any
			if err := json.Unmarshal([]byte(sample), &fields); err != nil {
				t.Fatal(err)
			}
			released[name] = fields
		}
	}

	hasTag := func(field reflect.StructField) bool { return field.Tag.Get("since") != "" }
	for kind, recordType := range recordTypes {
		sample, isReleased := released["record-"+kind]
		switch {
		case isReleased:
			checkNewFields(t, kind, recordType, sample)
		case !slices.ContainsFunc(reflect.VisibleFields(recordType), hasTag):
			t.Errorf(`the record %s is new: give a field that is always set the tag since:"%d"`, kind, api.NewestVersion)
		}
	}
}

// checkNewFields compares a type with a sample of its released form, in which every field is filled in.
func checkNewFields(t *testing.T, path string, current reflect.Type, released any) {
	t.Helper()
	if current.Kind() == reflect.Pointer {
		current = current.Elem()
	}
	switch released := released.(type) {
	case []any:
		checkNewFields(t, path, current.Elem(), released[0])
	case map[string]any:
		if len(released) == 0 {
			return // a type that contains itself is filled in only once
		}
		if current.Kind() == reflect.Map {
			checkNewFields(t, path, current.Elem(), released["key"])
			return
		}
		for _, field := range reflect.VisibleFields(current) {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			sample, isReleased := released[name]
			switch {
			case name == "" || name == "-" || field.Tag.Get("since") != "":
			case isReleased:
				checkNewFields(t, path+"."+name, field.Type, sample)
			default:
				t.Errorf(`%s.%s is new: give the field the tag since:"%d"`, path, name, api.NewestVersion)
			}
		}
	}
}

func TestPinnedNewVerbsNameTheirVersion(t *testing.T) {
	var released []api.Verb
	for _, path := range earlierSamples(t, "entries.jsonl") {
		for _, sample := range readEntrySamples(t, path) {
			entry, err := UnmarshalEntry(sample.Index, sample.Entry)
			if err != nil {
				t.Fatal(err)
			}
			if r, ok := entry.Records[0].(*RequestRecord); ok {
				released = append(released, r.Request.Verb)
			}
		}
	}
	for verb := range requestAppliers {
		if !slices.Contains(released, verb) && verb.Rules().Since == 0 {
			t.Errorf("the verb %s is new: set Since in its rules", verb)
		}
	}
}
