package eventloop

import (
	"testing"

	"haven/cluster/protocol"
	"haven/membership"
)

func TestWitnessSpeaksOnlyForItself(t *testing.T) {
	for from, want := range map[string]int{"w1": 1, "n2": 0} {
		payload, err := (&protocol.Message{From: from, Boot: "b", RunID: "s", Hello: &protocol.Hello{}}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got := new(receiver).decode(&membership.Message{From: "w1", Payload: payload}, nil); len(got) != want {
			t.Errorf("from w1 in the name of %s: %d events, want %d", from, len(got), want)
		}
	}
}
