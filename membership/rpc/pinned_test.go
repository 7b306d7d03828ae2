package rpc

import (
	"strconv"
	"testing"

	"haven/test/repository/pinned"
)

func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{"message": message{}})
	var today []string
	e := New(Options{Send: func(_ string, packet []byte) { today = append(today, strconv.Quote(string(packet))) }})
	e.send("n2", message{ID: "1", Method: "leave", Arg: "alice"})
	e.send("n2", message{ID: "1", Reply: &Reply{Code: CodeRefused}})
	pinned.Lines(t, "packets.txt", today)
}
