package legacy

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"haven/test/repository/pinned"
)

// Each line of replay.jsonl was recorded in the simulator of 0.2.0: an entry, and the states before and after it.
// A node that replays the entry must agree with one whose snapshot is from after it.
func TestLegacyEntriesKeepTheirEffect(t *testing.T) {
	for i, line := range slices.Collect(strings.Lines(string(pinned.Read(t, "testdata/v0.2.0/replay.jsonl")))) {
		var sample struct {
			Index                uint64
			Entry, Before, After json.RawMessage
		}
		if err := json.Unmarshal([]byte(line), &sample); err != nil {
			t.Fatal(err)
		}
		entry, entryErr := UnmarshalEntry(sample.Index, sample.Entry)
		got, beforeErr := Unmarshal(sample.Before)
		want, afterErr := Unmarshal(sample.After)
		if err := cmp.Or(entryErr, beforeErr, afterErr); err != nil {
			t.Fatalf("line %d: %v", i+1, err)
		}

		got.Apply(sample.Index, entry, func(Record, bool) {})
		got.History = nil
		want.dropEndedOrigins() // as its next entry does
		for _, change := range changedFacts(facts(t, want), facts(t, got)) {
			t.Errorf("line %d: %s", i+1, change)
		}
	}
}

// legacyConfig has exports, and a text that only looks like some.
const legacyConfig = `{"two_node":"tiebreaker","nodes":[{"name":"n1","votes":1},{"name":"n2","votes":1},{"name":"w1","votes":1}],` +
	`"groups":[{"name":"nfs","text":"\"exports\":[{\"directory\":","resources":[{"name":"nfs","exports":[` +
	`{"directory":"/srv/a]}]","clients":["fd00::/64","c1"]},{"directory":"/srv/b","clients":["*"],"options":["ro","fsid=7"]}]}]}]}`

func TestLegacyConfigurationIsConverted(t *testing.T) {
	check := func(s *State) {
		t.Helper()
		items := s.Groups["nfs"].Spec.Resources[0].Items
		if !slices.Equal(items, []string{"nfs::/srv/a]}]::fd00::/64,c1", "nfs::/srv/b::*::ro,fsid=7"}) {
			t.Errorf("the exports are %q", items)
		}
		if s.Config.TwoNode != "stop" || !s.Legacy {
			t.Errorf("two_node is %q, and Legacy is %t", s.Config.TwoNode, s.Legacy)
		}
	}
	s, err := Unmarshal([]byte(`{"format":2,"nodes":{},"groups":{"nfs":{}},"config":` + legacyConfig + `}`))
	if err != nil {
		t.Fatal(err)
	}
	check(s)

	order := `{"id":"1","verb":"config","digest":"next","config":` + legacyConfig + `}`
	entry, err := UnmarshalEntry(2, []byte(`{"v":2,"rs":[{"k":"order","p":{"o":`+order+`}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	s.Groups = map[string]*Group{}
	s.Config.Groups = nil
	s.Apply(2, entry, func(Record, bool) {})
	check(s)

	s.Apply(3, Entry{}, func(Record, bool) {})
	if s.Legacy {
		t.Error("an entry of version 0.3.0 has not ended the upgrade")
	}
}

func FuzzConvertExports(f *testing.F) {
	f.Add([]byte(legacyConfig))
	f.Fuzz(func(t *testing.T, text []byte) {
		if converted := convertExports(text); json.Valid(text) && !json.Valid(converted) {
			t.Errorf("%s has become %s", text, converted)
		}
	})
}

func TestConvertExportsKeepsOtherValues(t *testing.T) {
	const text = `{"boot":9007199254740993,"groups":{"exports":[{"name":"a"}]},"params":{"exports":"/a"}}`
	if got := string(convertExports([]byte(text))); got != text {
		t.Errorf("got %s", got)
	}
}
