package cluster

import (
	"testing"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/config/haventoml"
	"haven/internal/clock"
)

// A node that catches up may learn that a witness's name is a node's now, while messages of that witness wait.
func TestWitnessIsNotTakenForANode(t *testing.T) {
	file, err := haventoml.Parse("haven.toml", []byte(haventoml.InitialFile("office", "n1", []string{"10.0.0.1"}, "")))
	if err != nil {
		t.Fatal(err)
	}
	file.Cluster.Nodes = append(file.Cluster.Nodes, config.Node{Name: "n2", Addresses: []string{"10.0.0.2"}, Votes: 1})
	for want, decode := range map[bool]func([]byte) ([]protocol.Message, error){true: protocol.DecodePacket, false: protocol.DecodeWitnessPacket} {
		now := clock.Instant{Boot: time.Hour, Raw: time.Hour}
		c, err := New(protocol.Options{Node: "n1", Boot: "b", RunID: "s", Config: file.Cluster}, now)
		if err != nil {
			t.Fatal(err)
		}
		messages, _ := decode([]byte(`{"f":3,"from":"n2","boot":"b","start":"s","n":1,"hello":{"d":"another"}}`))
		if c.Step(protocol.Received{Message: messages[0]}, now); c.consensus.Hears("n2") != want {
			t.Errorf("n2 is heard: %t, want %t", !want, want)
		}
	}
}
