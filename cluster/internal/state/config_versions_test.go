package state

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// applyText commits a configuration with that digest and text, based on the active one.
func applyText(s *State, digest, text string, verbatim bool) {
	index := s.ConfigIndex + uint64(len(s.RequestIDs)) + 1
	req := api.Request{
		ID: fmt.Sprint(index), Verb: api.RequestConfig, Config: &config.Cluster{}, Digest: digest, Source: text, Base: s.Digest,
		By: "alice", Origin: "n2", Summary: []string{"to " + digest}, Verbatim: verbatim,
	}
	s.Apply(index, Entry{Timestamp: 7, Records: []Record{&RequestRecord{Request: req}}}, func(Record, bool) {})
}

func TestConfigVersions(t *testing.T) {
	s := New(config.Cluster{}, "a", "lineage")
	s.Source = "A"
	applyText(s, "b", "B", false)
	applyText(s, "b", "B # no version", false)
	applyText(s, "b", "B # comment", true)
	applyText(s, "b", "B # comment", true)
	applyText(s, "a", "A", false) // an edit is taken back

	version := func(number int, digest, text string) api.ConfigVersion {
		return api.ConfigVersion{Number: number, Digest: digest, Timestamp: 7, By: "alice", Node: "n2", Changes: []string{"to " + digest}, Text: text}
	}
	want := []api.ConfigVersion{{Number: 1, Digest: "a", Text: "A"}, version(2, "b", "B"), version(3, "b", "B # comment"), version(4, "a", "A")}
	restored, err := Unmarshal(s.Marshal())
	if err != nil {
		t.Fatal(err)
	}
	if got := restored.ConfigVersions(); !reflect.DeepEqual(got, want) {
		t.Errorf("the versions are\n%+v, want\n%+v", got, want)
	}
	if got := s.Public(0).Versions; got != nil {
		t.Errorf("a witness gets %+v", got)
	}
}

func TestConfigVersionsAreBounded(t *testing.T) {
	for size, want := range map[int]int{100: maxVersions, maxVersionBytes / 4: 5, config.MaxFileSize: 2} {
		s := New(config.Cluster{}, "first", "lineage")
		for i := range 2 * maxVersions {
			applyText(s, fmt.Sprint(i), strings.Repeat("#", size), false)
		}
		if got := len(s.ConfigVersions()); got != want || s.ActiveVersion().Number != 2*maxVersions+1 {
			t.Errorf("of files with %d bytes, %d versions are kept, want %d; the newest is %d", size, got, want, s.ActiveVersion().Number)
		}
	}
}
