package eventloop

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"haven/cluster/protocol"
)

func TestOutbox(t *testing.T) {
	sent := map[string][]string{}
	o := newOutbox(func(to, _ string, packet []byte) {
		messages, err := protocol.DecodePacket(packet)
		if err != nil {
			t.Error(err)
		}
		var froms []string
		for _, m := range messages {
			froms = append(froms, m.From)
		}
		sent[to] = append(sent[to], strings.Join(froms, " "))
	}, slog.Default())
	say := func(to, name string, m protocol.Message) {
		m.From, m.Boot, m.RunID = name, "boot", "start"
		o.put(to, m)
	}
	say("n2", "one", protocol.Message{})
	say("n2", "old-answer", protocol.Message{Answer: &protocol.Answer{}})
	say("n2", "old-view", protocol.Message{View: &protocol.View{}})
	say("n2", "two", protocol.Message{})
	say("n2", "long", protocol.Message{Raft: make([]byte, packetSize)})
	say("n2", "answer", protocol.Message{Answer: &protocol.Answer{}})
	say("n2", "view", protocol.Message{View: &protocol.View{}})
	say("n3", "one", protocol.Message{})
	o.flush()
	o.flush() // nothing is sent twice
	if want := []string{"one two", "long", "answer view"}; !slices.Equal(sent["n2"], want) {
		t.Errorf("n2 got %q, want %q", sent["n2"], want)
	}
	if want := []string{"one"}; !slices.Equal(sent["n3"], want) {
		t.Errorf("n3 got %q, want %q", sent["n3"], want)
	}
}
