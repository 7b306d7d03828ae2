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
		s.Groups["web"].Want()
		record := &OrderRecord{Order: api.Order{ID: strconv.Itoa(id), Verb: api.OrderStop, Group: "web"}}
		record.apply(s, entryInfo{index: index})
		return !s.Groups["web"].Wanted()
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

func TestOriginEndsWithItsOrder(t *testing.T) {
	order := func(verb api.Verb, group, node string) Record {
		return &OrderRecord{Order: api.Order{ID: string(verb), Verb: verb, Group: group, Node: node, By: "alice"}}
	}
	for name, c := range map[string]struct{ order, end Record }{
		"stop":                   {order(api.OrderStop, "web", ""), order(api.OrderStart, "web", "")},
		"move":                   {order(api.OrderMove, "web", "n2"), order(api.OrderClear, "web", "")},
		"move and ban":           {order(api.OrderMove, "web", "n2"), order(api.OrderBan, "web", "n2")},
		"move and failover":      {order(api.OrderMove, "web", "n2"), &GrantRecord{Group: "web", Node: "n1"}},
		"unmanage":               {order(api.OrderUnmanage, "web", ""), order(api.OrderManage, "web", "")},
		"standby":                {order(api.OrderStandby, "", "n2"), order(api.OrderOnline, "", "n2")},
		"cluster stop":           {order(api.OrderStopAll, "", ""), order(api.OrderStartAll, "", "")},
		"maintenance of a group": {order(api.OrderMaintenance, "web", ""), order(api.OrderReady, "web", "")},
		"maintenance of a node":  {order(api.OrderMaintenance, "", "n2"), order(api.OrderReady, "", "n2")},
		"maintenance of all":     {order(api.OrderMaintenance, "", ""), order(api.OrderReady, "", "")},
		"deleted group":          {order(api.OrderUnmanage, "old", ""), &DeleteGroupRecord{Group: "old"}},
	} {
		s := New(config.Cluster{Groups: []config.Group{{Name: "web"}, {Name: "old"}}}, "", "")
		s.Groups["old"].advanceTarget(definitionRemoved)
		s.Apply(1, Entry{Records: []Record{c.order}}, func(Record, bool) {})
		if len(s.OrderedBy) != 1 {
			t.Errorf("%s: in force: %v", name, s.OrderedBy)
		}
		s.Apply(2, Entry{Records: []Record{c.end}}, func(Record, bool) {})
		if len(s.OrderedBy) != 0 {
			t.Errorf("%s: left: %v", name, s.OrderedBy)
		}
	}
}

// The coordinator may accept a start while the configuration that removes the group is not committed yet.
func TestLateStartLeavesGroupRemoved(t *testing.T) {
	s := New(*clusterOf(pairGroup("web")), "", "")
	s.configure(1, clusterOf(), "next")
	record := &OrderRecord{Order: api.Order{ID: "1", Verb: api.OrderStart, Group: "web"}}
	record.apply(s, entryInfo{index: 2})
	if got := s.Groups["web"].Target; got != TargetRemoved {
		t.Errorf("the target is %q, want %q", got, TargetRemoved)
	}
}
