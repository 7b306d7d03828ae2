package state

import (
	"strconv"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// A repeated order is a no-op while it is among the last 256. After that it runs again.
func TestLastOrdersAreRecognised(t *testing.T) {
	s := New(config.Cluster{Groups: []config.Group{{Name: "web"}}}, "", "")
	index := uint64(0)
	runs := func(id int) bool {
		index++
		s.Groups["web"].Wanted = true
		record := &OrderRecord{Order: api.Order{ID: strconv.Itoa(id), Verb: api.OrderStop, Group: "web"}}
		record.apply(s, entryInfo{index: index})
		return !s.Groups["web"].Wanted
	}
	for id := range 257 {
		if !runs(id) {
			t.Fatalf("new order %d was void", id)
		}
	}
	for id := 1; id <= 256; id++ {
		if runs(id) {
			t.Fatalf("order %d ran twice", id)
		}
	}
	if !runs(0) {
		t.Error("more than 256 orders are remembered")
	}
}

func TestNoticeNamesWhoOrdered(t *testing.T) {
	s := New(config.Cluster{Groups: []config.Group{{Name: "web"}}}, "", "")
	record := &OrderRecord{Order: api.Order{ID: "1", Verb: api.OrderStop, Group: "web", By: "alice"}}
	if n, ok := record.apply(s, entryInfo{index: 1}); !ok || n.By != "alice" {
		t.Errorf("%+v, %t", n, ok)
	}
}
