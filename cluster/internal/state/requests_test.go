package state

import (
	"strconv"
	"testing"

	"haven/cluster/api"
	"haven/config"
)

// A repeated request is a no-op while it is among the last 256. After that it runs again.
func TestLastRequestsAreRecognised(t *testing.T) {
	s := New(config.Cluster{Groups: []config.Group{{Name: "web"}}}, "", "")
	index := uint64(0)
	runs := func(id int) bool {
		index++
		s.Groups["web"].Want()
		record := &RequestRecord{Request: api.Request{ID: strconv.Itoa(id), Verb: api.RequestStop, Group: "web"}}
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
		t.Error("more than 256 requests are remembered")
	}
}

func TestNoticeNamesWhoRequested(t *testing.T) {
	s := New(config.Cluster{Groups: []config.Group{{Name: "web"}}}, "", "")
	record := &RequestRecord{Request: api.Request{ID: "1", Verb: api.RequestStop, Group: "web", By: "alice"}}
	if n, ok := record.apply(s, entryInfo{index: 1}); !ok || n.By != "alice" {
		t.Errorf("%+v, %t", n, ok)
	}
}

func TestOriginEndsWithItsRequest(t *testing.T) {
	request := func(verb api.Verb, group, node string) Record {
		return &RequestRecord{Request: api.Request{ID: string(verb), Verb: verb, Group: group, Node: node, By: "alice"}}
	}
	for name, c := range map[string]struct{ request, end Record }{
		"stop":                   {request(api.RequestStop, "web", ""), request(api.RequestStart, "web", "")},
		"move":                   {request(api.RequestMove, "web", "n2"), request(api.RequestClear, "web", "")},
		"move and ban":           {request(api.RequestMove, "web", "n2"), request(api.RequestBan, "web", "n2")},
		"move and failover":      {request(api.RequestMove, "web", "n2"), &GrantRecord{Group: "web", Node: "n1"}},
		"unmanage":               {request(api.RequestUnmanage, "web", ""), request(api.RequestManage, "web", "")},
		"standby":                {request(api.RequestStandby, "", "n2"), request(api.RequestOnline, "", "n2")},
		"cluster stop":           {request(api.RequestStopAll, "", ""), request(api.RequestStartAll, "", "")},
		"maintenance of a group": {request(api.RequestMaintenance, "web", ""), request(api.RequestReady, "web", "")},
		"maintenance of a node":  {request(api.RequestMaintenance, "", "n2"), request(api.RequestReady, "", "n2")},
		"maintenance of all":     {request(api.RequestMaintenance, "", ""), request(api.RequestReady, "", "")},
		"deleted group":          {request(api.RequestUnmanage, "old", ""), &DeleteGroupRecord{Group: "old"}},
	} {
		s := New(config.Cluster{Groups: []config.Group{{Name: "web"}, {Name: "old"}}}, "", "")
		s.Groups["old"].advanceTarget(definitionRemoved)
		s.Apply(1, Entry{Records: []Record{c.request}}, func(Record, bool) {})
		if len(s.Overrides) != 1 {
			t.Errorf("%s: in force: %v", name, s.Overrides)
		}
		s.Apply(2, Entry{Records: []Record{c.end}}, func(Record, bool) {})
		if len(s.Overrides) != 0 {
			t.Errorf("%s: left: %v", name, s.Overrides)
		}
	}
}

// The coordinator may accept a start while the configuration that removes the group is not committed yet.
func TestLateStartLeavesGroupRemoved(t *testing.T) {
	s := New(*clusterOf(pairGroup("web")), "", "")
	s.configure(1, clusterOf(), "next")
	record := &RequestRecord{Request: api.Request{ID: "1", Verb: api.RequestStart, Group: "web"}}
	record.apply(s, entryInfo{index: 2})
	if got := s.Groups["web"].Target; got != TargetRemoved {
		t.Errorf("the target is %q, want %q", got, TargetRemoved)
	}
}
