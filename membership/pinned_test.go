package membership

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"haven/config/key"
	"haven/test/repository/pinned"
)

var (
	pinnedKeys = key.Keys{key.FromSecret([key.Size]byte{1})}
	frameNames = map[frameKind]string{kindPacket: "packet", kindRelay: "relay", kindForwarded: "forwarded", kindProbe: "probe", kindEcho: "echo",
		kindFragment: "part", kindChunk: "chunk", kindAck: "ack", kindMessage: "message", kindChallenge: "challenge", kindResponse: "response",
		kindReturned: "returned"}
	contentNames = map[contentType]string{contentMessage: "message", contentRequest: "request", contentReply: "reply"}
)

func TestPinnedMemberlist(t *testing.T) {
	pinned.JSON(t, map[string]any{"meta": meta{}})
	// The library promises that its releases understand each other within a range of protocols.
	for _, line := range pinned.Samples(t, "memberlist.txt", []string{fmt.Sprint("protocol ", memberlist.DefaultLANConfig().ProtocolVersion)}) {
		var protocol uint8
		if _, err := fmt.Sscanf(line, "protocol %d", &protocol); err != nil || protocol < memberlist.ProtocolVersionMin {
			t.Errorf("memberlist no longer speaks %s (%v)", line, err)
		}
	}
}

// Each sample is a receiver, a sealed frame for it, and what that means.
func TestPinnedFrames(t *testing.T) {
	if kinds := pinned.Constants(t, "frameKind"); len(kinds) != len(frameNames)+1 { // and flagNeedsRelay
		t.Errorf("the kinds of frames are %v: add the new one to frameNames, todaysFrames and meaning", kinds)
	}
	var today []string
	for to, frames := range todaysFrames() {
		for _, b := range frames {
			today = append(today, fmt.Sprintf("%s %x %s", to, b, meaning(t, to, b)))
		}
	}
	slices.Sort(today)
	seen := map[string]bool{}
	for _, line := range pinned.Samples(t, "frames.txt", today) {
		words := strings.SplitN(line, " ", 3)
		b, _ := hex.DecodeString(words[1])
		if got := meaning(t, words[0], b); got != words[2] {
			t.Errorf("a frame has meant\n%s\nand now means\n%s\n%s", words[2], got, pinned.Advice)
		}
		seen[strings.Fields(words[2])[0]] = true
	}
	for _, name := range frameNames {
		if !seen[name] {
			t.Errorf("there is no sample of a frame of the kind %s: run make -C test pin", name)
		}
	}
}

// todaysFrames returns frames of each kind, by receiver.
func todaysFrames() map[string][][]byte {
	from := func(node string, keys key.Keys) *sealer {
		s := newSealer(key.NewRing(keys), "office", node)
		s.id, s.started = instance{7}, s.started.Add(-90e9)
		s.lastMessageID.Store(100)
		return s
	}
	n1, w1, toNode, toWitness := from("n1", pinnedKeys), from("w1", pinnedKeys.Witness()), &peer{name: "n2"}, &peer{name: "w1"}
	toWitness.witness.Store(true)
	frame := func(s *sealer, to string, kind frameKind, body []byte) []byte {
		return s.seal(append(s.begin(nil, kind), body...), to)
	}
	chunk := func(c contentType, payload []byte) []byte {
		id, packed := n1.pack(c, payload, toNode)
		return frame(n1, "n2", kindChunk, append(chunkHeader{id: id, count: 1, sent: 5}.append(nil), packed...))
	}
	hello, p := []byte("hello"), probe{link: 1, seq: 2, sent: 3}.append(nil)
	return map[string][][]byte{
		"w1": {frame(n1, "w1", kindMessage, n1.appendMessage(nil, hello, toWitness))},
		"n2": {
			frame(w1, "n2", kindMessage, w1.appendMessage(nil, hello, toNode)),
			frame(n1, "n2", kindMessage|flagNeedsRelay, n1.appendMessage(nil, hello, toNode)),
			frame(n1, "n2", kindPacket, n1.appendMessage(nil, hello, toNode)),
			frame(n1, "n2", kindRelay, append(appendName(nil, "n3"), "frame"...)), frame(n1, "n2", kindForwarded, []byte("frame")),
			frame(n1, "n2", kindProbe, p), frame(n1, "n2", kindEcho, p), frame(n1, "n2", kindChallenge, p), frame(n1, "n2", kindResponse, p),
			frame(n1, "n2", kindFragment, []byte("\x00\x00\x00\x00\x00\x00\x00\x09\x01\x02me")),
			frame(n1, "n2", kindReturned, []byte("frame")),
			frame(n1, "n2", kindAck, chunkHeader{id: 2, number: 3, count: 4, sent: 5}.append(nil)),
			chunk(contentMessage, bytes.Repeat(hello, 10_000)), chunk(contentRequest, hello), chunk(contentReply, hello),
		},
	}
}

// meaning reads a frame as its receiver does.
func meaning(t *testing.T, to string, b []byte) string {
	t.Helper()
	keys := pinnedKeys
	if to == "w1" {
		keys = keys.Witness()
	}
	f, err := parseFrame(b)
	if err != nil {
		t.Fatalf("%v; %s", err, pinned.Advice)
	}
	from, err := newSenders(key.NewRing(keys), to).authenticate(&f)
	if err != nil {
		t.Fatalf("%v; %s", err, pinned.Advice)
	}
	var body []any
	switch f.kind {
	case kindMessage, kindPacket:
		payload, _ := from.openMessage(f.body)
		body = []any{string(payload)}
	case kindRelay:
		r, _ := parseRelay(f.body)
		body = []any{string(r.target), string(r.inner)}
	case kindForwarded, kindReturned:
		body = []any{string(f.body)}
	case kindProbe, kindEcho, kindChallenge, kindResponse:
		p, _ := parseProbe(f.body)
		body = []any{"link", p.link, "number", p.seq, "sent", p.sent}
	case kindFragment: // the sample is the second of two
		var parts defragmenter
		first := f
		first.body = []byte("\x00\x00\x00\x00\x00\x00\x00\x09\x00\x02fra")
		parts.add(&first)
		body = []any{string(parts.add(&f))}
	case kindChunk, kindAck:
		h, data, _ := parseChunk(f.body)
		if body = []any{"transfer", h.id, "chunk", h.number, "of", h.count, "sent", h.sent}; f.kind == kindChunk {
			c, payload, _ := from.unpack(h.id, data)
			body = append(body, contentNames[c], len(payload), fmt.Sprintf("%.5s", payload))
		}
	}
	return fmt.Sprintf("%s from %s of %s, frame %d at %d s, trusted %t, deaf %t: %v",
		frameNames[f.kind], f.from, f.cluster, f.seq, f.age, from.trusted, f.needsRelay, body)
}
