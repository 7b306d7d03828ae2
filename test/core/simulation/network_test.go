package simulation

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/clock"
)

// Most messages are copied field by field because the codec is slow. A copy that omits
// a field or shares memory could hide a bug in the core.
func TestCopiesAreWhatTheCodecMakes(t *testing.T) {
	words := rapid.SliceOfN(rapid.StringMatching(`[a-z]{1,4}`), 0, 3)
	instant := rapid.Custom(func(t *rapid.T) clock.Instant {
		return clock.Instant{}.Add(time.Duration(rapid.IntRange(1, 1e9).Draw(t, "instant")))
	})
	rapid.Check(t, func(t *rapid.T) {
		m := protocol.Message{From: "n1", Boot: "b", RunID: "s", Count: rapid.Uint64Max(99).Draw(t, "count"), Lineage: "l"}
		switch rapid.IntRange(0, 4).Draw(t, "kind") {
		case 0:
			m.Raft = rapid.SliceOfN(rapid.Byte(), 1, 9).Draw(t, "raft")
		case 1:
			m.Heartbeat = &protocol.Heartbeat{Term: 3, Sent: instant.Draw(t, "sent"), Announce: words.Draw(t, "announce")}
		case 2:
			a := &protocol.Answer{Term: 4, Heartbeat: instant.Draw(t, "beat"), Probed: rapid.Bool().Draw(t, "probed")}
			for _, name := range words.Draw(t, "ask") {
				a.Ask = append(a.Ask, protocol.Permission{Start: name}, protocol.Permission{Fence: name})
			}
			for _, g := range words.Draw(t, "groups") {
				a.Groups = append(a.Groups, protocol.GroupReport{Group: g, State: "running", Index: 7,
					Resources: []api.ResourceStatus{{Name: g, State: "running"}},
					Failures:  []api.FailureReport{{Number: 1, Resource: g, Action: api.Stop, Reason: "r"}}})
			}
			m.Answer = a
		case 3:
			e := &protocol.Echo{Term: 5, Sent: instant.Draw(t, "sent")}
			for _, g := range words.Draw(t, "grants") {
				e.Grants = append(e.Grants, protocol.GrantIndex{For: protocol.Permission{Start: g}, Index: 9})
			}
			m.Echo = e
		case 4:
			m.Hello = &protocol.Hello{Digest: "d", Rank: rapid.IntRange(-1, 4).Draw(t, "rank")}
		}
		copyJSON := NewWorld(Options{Codec: 1}).copyMessage(&m)
		quick := NewWorld(Options{Codec: 9}).copyMessage(&m)
		if diff := cmp.Diff(copyJSON, quick, cmp.AllowUnexported(protocol.Message{})); diff != "" {
			t.Fatalf("the copy differs (-codec +copy):\n%s", diff)
		}
		if a := quick.Answer; a != nil && len(a.Groups) > 0 {
			a.Groups[0].Failures[0].Reason = "changed"
			if m.Answer.Groups[0].Failures[0].Reason == "changed" {
				t.Fatal("the copy shares memory with the message")
			}
		}
	})
}
