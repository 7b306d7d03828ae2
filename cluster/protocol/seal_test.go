package protocol

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"haven/config/key"
)

func TestWitnessPacketsAreBounded(t *testing.T) {
	long := Message{From: "w1", Boot: "b", RunID: "s", Handover: &Handover{Entries: slices.Repeat([][]byte{make([]byte, key.Overhead)}, 5000)}}
	honest, _ := long.Encode()
	if got, err := DecodeWitnessPacket(honest); err != nil || !reflect.DeepEqual(got[0].Handover, long.Handover) {
		t.Errorf("a long log does not pass: %v", err)
	}
	const head = `{"f":3,"from":"w1","boot":"b","start":"s"`
	for _, hostile := range []string{
		head + `,"answer":{"g":[` + strings.Repeat("{},", 5000) + `{}]}}`,
		head + `,"handover":{"e":"` + strings.Repeat("AAAA ", 5000) + `"}}`,
		strings.Repeat(head+"}\n", 50) + head + "}",
	} {
		if got, err := DecodeWitnessPacket([]byte(hostile)); err == nil || len(got) > 0 {
			t.Errorf("%.70s… passes", hostile)
		}
	}
}
