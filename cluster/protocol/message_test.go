package protocol

import (
	"errors"
	"strings"
	"testing"
)

func TestMessageOfAnotherFormatIsRefused(t *testing.T) {
	m := Message{From: "n2", Boot: "b", RunID: "s", Leave: &LeaveMessage{}}
	b, err := m.Encode()
	if err != nil {
		t.Fatal(err)
	}
	newer := strings.Replace(string(b), `"f":3`, `"f":4`, 1)
	// A newer format may also change the type of a field.
	for _, text := range []string{newer, strings.Replace(newer, `"bye":{}`, `"bye":"now"`, 1)} {
		if _, err := DecodeMessage([]byte(text)); !errors.Is(err, ErrNewerFormat) {
			t.Errorf("%s: got %v, want ErrNewerFormat", text, err)
		}
	}
	older := strings.Replace(string(b), `"f":3`, `"f":2`, 1)
	if _, err := DecodeMessage([]byte(older)); err == nil || !strings.Contains(err.Error(), "upgrade Haven") {
		t.Errorf("%s: got %v, want the advice to upgrade", older, err)
	}
	if _, err := DecodeMessage(b); err != nil {
		t.Errorf("the current format: %v", err)
	}
}

func TestPacketOfSeveralMessages(t *testing.T) {
	var packet []byte
	for i, from := range []string{"n2", "n3"} {
		m := Message{From: from, Boot: "b", RunID: "line\nbreak", Count: uint64(i), Leave: &LeaveMessage{}}
		b, err := m.Encode()
		if err != nil {
			t.Fatal(err)
		}
		packet = append(append(packet, b...), "\n{}\n"...)
	}
	got, err := DecodePacket(packet[:len(packet)-1])
	if err == nil || len(got) != 2 || got[0].From != "n2" || got[1].From != "n3" || got[1].RunID != "line\nbreak" {
		t.Errorf("got %+v, %v; want the two messages and an error about the others", got, err)
	}
}
