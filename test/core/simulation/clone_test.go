package simulation

import (
	"testing"

	"haven/cluster/protocol"
)

// I16 accepts a block for a seeming clone only while delayed packets can explain that block.
func TestExemptionForASeemingClone(t *testing.T) {
	w := NewWorld(Options{})
	do := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			if err := w.Do(line); err != nil {
				t.Fatal(err)
			}
		}
	}
	expect := func(want bool, when string) {
		t.Helper()
		if got := w.byName["n2"].mayBeBlockedAsClone("web"); got != want {
			t.Errorf("%s: the exemption is %v, want %v", when, got, want)
		}
	}
	hearFormerBoot := func(replayed bool) {
		w.byName["n1"].receivePacket(&event{msg: &protocol.Message{From: "n2", Boot: "former boot"}, replayed: replayed})
	}
	do("cluster nodes=n1,n2,n3 profile=normal", `group web "n2 10.0.9.1"`, `group mail "n2 10.0.9.2"`, "boot all", "run 10s")

	hearFormerBoot(true)
	expect(false, "after a replayed packet")
	hearFormerBoot(false)
	expect(true, "after a delayed packet")
	do("order n1 cleanup web", "run 40s")
	expect(true, "after a cleanup that may have preceded the block")
	do("order n1 cleanup mail", "run 1s")
	expect(true, "after the cleanup of another group")
	do("order n1 cleanup web", "run 1s")
	expect(false, "after a cleanup")
}
