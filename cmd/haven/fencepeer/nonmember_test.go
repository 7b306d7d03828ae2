package fencepeer

import (
	"testing"

	"haven/agents/drbd"
)

func TestPeerIsNoMember(t *testing.T) {
	if d := decideForNonMember("n2", true); d.Answer.Code != drbd.PeerOutdated || !d.OnlyIfPrimary {
		t.Errorf("on the group's only node: got %+v, want that only a Primary continues", d)
	}
	if d := decideForNonMember("n2", false); d.Answer.Code != drbd.PeerUnknown {
		t.Errorf("if the group has other nodes: got %+v, want an unknown peer", d)
	}
}
