package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cluster/internal/state/legacy"
	"haven/config"
	"haven/test/repository/pinned"
)

func mustUnmarshal(t *testing.T, snapshot []byte) *State {
	t.Helper()
	s, err := Unmarshal(snapshot)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Each line of replay.jsonl was recorded in the simulator of 0.3.0: an entry, and the states before and after it, without
// their history. A node that replays the entry must agree with a node whose snapshot is from after the entry.
func TestUpgradedNodesAgree(t *testing.T) {
	for i, line := range slices.Collect(bytes.Lines(pinned.Read(t, "testdata/upgrade/replay.jsonl"))) {
		var sample struct {
			Index                uint64
			Entry, Before, After json.RawMessage
		}
		if err := json.Unmarshal(line, &sample); err != nil {
			t.Fatal(err)
		}
		got := mustUnmarshal(t, sample.Before).Clone() // as after a snapshot by this version
		if _, applied := got.ApplyLegacy(sample.Index, sample.Entry); !applied {
			t.Fatalf("line %d: the entry was not applied", i+1)
		}
		want := mustUnmarshal(t, sample.After)
		for _, difference := range lostInConversion(want.legacy, want) {
			t.Errorf("line %d: %s", i+1, difference)
		}

		got.History, got.legacy.History = nil, nil
		if !bytes.Equal(got.Clone().Marshal(), want.Clone().Marshal()) { // Clone makes empty lists nil
			t.Errorf("line %d: the states differ: %q", i+1, changedFacts(facts(t, want), facts(t, got)))
		}
	}
}

// lostInConversion asks both states what they know about each group and its data, and lists the differences.
func lostInConversion(old *legacy.State, s *State) (differences []string) {
	for name, before := range old.Groups {
		g := s.Groups[name]
		compare := func(what string, was, is any) {
			if !bytes.Equal(mustMarshal(was), mustMarshal(is)) {
				differences = append(differences, fmt.Sprintf("%s of %s was %+v, and is %+v", what, name, was, is))
			}
		}
		compare("wanted", before.Wanted, g.Wanted())
		compare("removed", before.Removed, g.Removed())
		compare("the ownership", before.Owner == "", slices.Contains(withoutOwner, g.Ownership))
		compare("the displaced node's addresses", before.AddressesHeld, g.AddressesHeld())
		compare("the change of the line", before.Changed, g.LineChanged())
		for _, node := range before.Ran {
			compare("running on "+node, true, g.MayRunOn(node))
		}
		for node := range old.Nodes {
			compare("the adoption on "+node, before.Adoption.OpenTo(node), g.Adoption.OpenTo(node))
		}
		if before.Removed {
			continue
		}
		for _, newest := range before.Newest {
			r, _ := g.Resource(newest.Resource)
			kept := s.NewestOf(g, r)
			compare("the newest copy", newest, legacy.NewestCopy{
				Resource: r.Name, Holder: kept.Holder, Index: kept.Index, Presumed: kept.Presumed, Disputed: kept.Disputed, Diverged: kept.Diverged,
			})
		}
		if g.HasDatabase() && before.Database.Diverged == nil {
			compare("the database", before.Database, s.DatabaseOf(g))
		}
	}
	return differences
}

// everyField returns a snapshot of 0.3.0 in which every field has a value.
func everyField(t *testing.T) *legacy.State {
	t.Helper()
	old := new(legacy.State)
	if err := json.Unmarshal(pinned.Read(t, "testdata/upgrade/every-field.json"), old); err != nil {
		t.Fatal(err)
	}
	return old
}

func TestUpgradeKeepsEveryField(t *testing.T) {
	// These fields have another name or meaning now, and the other tests cover them.
	converted := regexp.MustCompile(`^\.(format|legacy|timing|old_race_unit|shelved|shelved_copies|config\.(keepalive|deadtime))\b|` +
		`^\.nodes\.key\.(old_stop_time|self_fence_index|thaw_index)\b|\.resources\[0\]\.id\.|\.failures\[0\]\.first_index|` +
		`^\.groups\.key\.(ran|requires|handed_over|contested|displaced|addresses_held|adoption\.open|wanted|suspended|removed|changed|` +
		`granted_as_defined|trimmed_for_line|newest|database|accept_old_data|ignore_checks)\b`)
	old := everyField(t)
	s := convertState(old)
	kept := pinned.Flatten(t, "", s)
	for _, line := range pinned.Flatten(t, "", old) {
		if !converted.MatchString(line) && !slices.Contains(kept, line) {
			t.Errorf("lost: %s", line)
		}
	}

	g := s.Groups["key"]
	if !g.RanTwice || g.UnfencedOwner != "Displaced" || g.Ownership != Displacing || !g.MayRunOn("Ran") {
		t.Errorf("the group has lost its former owners: %+v", g)
	}
	database := old.Groups["key"].Database
	kept = pinned.Flatten(t, "", convertDatabase(database))
	for _, line := range pinned.Flatten(t, "", database) {
		if !strings.HasPrefix(line, ".diverged.") && !slices.Contains(kept, line) {
			t.Errorf("lost from the database: %s", line)
		}
	}
	if !slices.Contains(convertDatabase(database).Unverified, database.Diverged.Node) {
		t.Error("the copy that has diverged in a split brain may be rewound")
	}
}

const (
	legacyVoters = `{"name":"n1","votes":1},{"name":"n2","votes":1}`
	legacyDRBD   = `{"name":"disk","agent":"drbddisk","args":["r0"],"params":{"connect_wait":"9s"},"exclusive":true,"replicated":true}`
	legacyPG     = `{"name":"pg","agent":"primary","args":["postgresql"],"replicated":true,"replication":"synchronous"}`

	legacyMaintenanceEntry = `{"v":3,"rs":[{"k":"order","p":{"o":{"id":"1","verb":"maintenance"}}}]}`
)

// legacySnapshot returns a snapshot of 0.3.0 with the members of the configuration's object, and further members.
func legacySnapshot(configuration, rest string) []byte {
	return []byte(`{"format":3,"nodes":{},"config":{` + configuration + `},` + rest + `}`)
}

// configureAgain activates a configuration with one group, whose resource is completed as by today's agents.
func configureAgain(t *testing.T, s *State, resource string, claims ...string) *Group {
	t.Helper()
	var r config.Resource
	if err := json.Unmarshal([]byte(resource), &r); err != nil {
		t.Fatal(err)
	}
	r.Claims = claims
	next := s.Config
	next.Groups = []config.Group{{Name: "data", Nodes: []string{"n1", "n2"}, Resources: []config.Resource{r}}}
	request := api.Request{ID: "1", Verb: api.RequestConfig, Config: &next, Digest: "next"}
	s.Apply(100, Entry{Records: []Record{&RequestRecord{Request: request}}}, func(Record, bool) {})
	if s.Digest != "next" || s.IsLegacy() {
		t.Fatalf("the active configuration is %q, and IsLegacy is %t", s.Digest, s.IsLegacy())
	}
	return s.Groups["data"]
}

func TestUpgradedRecordsSurviveTheReload(t *testing.T) {
	const nodes = `"nodes":[` + legacyVoters + `]`
	const newest = `"resource":"disk","holder":{"node":"n2"},"index":7`
	for name, snapshot := range map[string][]byte{
		"in a group": legacySnapshot(nodes+`,"groups":[{"name":"data","nodes":["n1","n2"],"resources":[`+legacyDRBD+`]}]`,
			`"groups":{"data":{"newest":[{`+newest+`}]}}`),
		"in no group": legacySnapshot(nodes, `"groups":{},"shelved_copies":[{"of":`+legacyDRBD+`,`+newest+`}]`),
	} {
		s := mustUnmarshal(t, snapshot)
		g := configureAgain(t, s, legacyDRBD, "drbddisk::r0")
		if s.NewerCopyThan(g, "n1") == nil || s.NewerCopyThan(g, "n2") != nil || len(s.Storage) != 1 {
			t.Errorf("storage %s: the records are %+v", name, s.Storage)
		}
	}

	s := mustUnmarshal(t, legacySnapshot(nodes,
		`"groups":{},"shelved":[{"of":{"agent":"primary","args":["postgresql"]},"primary":{"node":"n2"}}]`))
	if d := s.DatabaseOf(configureAgain(t, s, legacyPG)); !d.Primary.Is("n2") {
		t.Errorf("a database in no group: the record is %+v", d)
	}
}

func TestRequestOfALegacyDRBDHandler(t *testing.T) {
	s := mustUnmarshal(t, legacySnapshot(`"groups":[{"name":"data","nodes":["n1","n2"],"resources":[`+legacyDRBD+`]}]`,
		`"groups":{"data":{"owner":"n1"}}`))
	request := api.Request{ID: "1", Verb: api.RequestNewest, Group: "data", Resource: "disk", Node: "n1"}
	s.Apply(9, Entry{Records: []Record{&RequestRecord{Request: request}}}, func(Record, bool) {})
	if s.NewerCopyThan(s.Groups["data"], "n2") == nil {
		t.Errorf("the records are %+v, and the refusals %+v", s.Storage, s.Refused)
	}
}

func TestUpgradedPairWithRemovedSettingsDoesNotContinueAlone(t *testing.T) {
	const database = `,"groups":[{"name":"data","split_brain":true,"resources":[` + legacyPG + `]}]`
	for configuration, want := range map[string]config.TwoNode{
		`"two_node":"takeover","nodes":[` + legacyVoters + `]`:                     config.Takeover,
		`"two_node":"fence","nodes":[` + legacyVoters + `]` + database:             config.TwoNodeFence,
		`"two_node":"takeover","nodes":[` + legacyVoters + `]` + database:          waitForPeer,
		`"two_node":"fence","nodes":[` + legacyVoters + `,{"name":"n3"}]`:          waitForPeer,
		`"two_node":"stop","nodes":[` + legacyVoters + `]`:                         waitForPeer,
		`"two_node":"stop","nodes":[` + legacyVoters + `,{"name":"n3","votes":1}]`: "",
	} {
		if got := mustUnmarshal(t, legacySnapshot(configuration, `"groups":{}`)).Config.TwoNode; got != want {
			t.Errorf("%s: two_node is %q, want %q", configuration, got, want)
		}
	}
}

func TestUpgradeDuringAChangeKeepsTheSaferValues(t *testing.T) {
	s := mustUnmarshal(t, legacySnapshot(
		`"keepalive":1,"deadtime":3,"groups":[{"name":"web","requires":"nothing"},{"name":"new","resources":[`+legacyDRBD+`]}]`,
		`"timing":{"i":5,"s":{"k":1,"d":3},"l":{"k":2,"d":9},"n":1},"groups":{"web":{"index":4,"owner":"n1","requires":"fencing"},`+
			`"new":{},"old":{"removed":true,"ran":["n2"],"group":{"name":"old","resources":[`+legacyDRBD+`]}}}`))
	if s.Config.Deadtime != 9 {
		t.Errorf("deadtime is %d, although a node may have a lease of 9", s.Config.Deadtime)
	}
	if got := s.Groups["web"].Spec.Requires; got != config.RequiresFencing {
		t.Errorf("web requires %s, although its owner relies on fencing", got)
	}
	if !s.Groups["new"].MayRunOn("n2") {
		t.Error("a renamed group does not wait for the node that may still run its resources")
	}
}

// Each entry of 0.3.0 converts the state anew, which must not undo an earlier change of the voters.
func TestVoterChangeSurvivesALaterLegacyEntry(t *testing.T) {
	s := mustUnmarshal(t, legacySnapshot(`"nodes":[`+legacyVoters+`]`, `"groups":{},"voters":[1]`))
	s.ApplyVoterChange(2, VoterChange{ID: 2, Node: "n2", Voter: true})
	if _, applied := s.ApplyLegacy(3, []byte(legacyMaintenanceEntry)); !applied {
		t.Fatal("the entry was not applied")
	}
	if !s.IsVoter(2) {
		t.Errorf("n2 has lost its vote: the voters are %v", s.Voters)
	}
}

func TestLegacyEntryIsNotAppliedAfterTheUpgrade(t *testing.T) {
	s := mustUnmarshal(t, legacySnapshot("", `"groups":{}`))
	s.Fork("next", "n1", 1)
	if _, applied := s.Clone().ApplyLegacy(2, []byte(legacyMaintenanceEntry)); applied {
		t.Error("the entry has replaced the first state of a fork")
	}
}
