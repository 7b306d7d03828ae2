package state

import (
	"slices"
	"testing"

	"haven/cluster/api"
	"haven/problem"
)

func TestDiscardedChangesLastUntilTheyAreAcknowledged(t *testing.T) {
	request := func(verb api.Verb, by, text string) api.Notice {
		return api.Notice{Kind: api.NoticeRequest, Verb: verb, By: by, Text: text}
	}
	common := request(api.RequestStop, "root", "stop web")
	s := &State{History: []api.Notice{common}}
	rejoin := func(lost ...api.Notice) {
		if r, ok := (&JoinRecord{Node: "n2", Dropped: s.LostRequests(lost)}).Discarded(); ok {
			r.apply(s, entryInfo{})
		}
	}
	acknowledge := func(until int64) {
		ack := api.Acknowledgement{Key: problem.Problem{Code: api.ProblemDiscarded, Node: "n2"}.Key(), Until: until}
		s.acknowledge(&appliedRequest{Request: &api.Request{Verb: api.RequestAcknowledge, Acknowledgements: []api.Acknowledgement{ack}}})
	}

	rejoin(common, request(api.RequestNewest, "root", "continues alone"), request(api.RequestClear, "haven", "a move has ended"))
	if len(s.Discarded) > 0 {
		t.Errorf("no operator has lost anything, but the state has %+v", s.Discarded)
	}
	rejoin(request(api.RequestConfig, "root", "added group db"))
	rejoin(request(api.RequestBan, "root", "ban db"))
	rejoin(request(api.RequestBan, "root", "ban db")) // a new coordinator repeats the record
	acknowledge(5000)
	if len(s.Discarded) != 1 || !s.Discarded[0].Configuration || !slices.Equal(s.Discarded[0].Requests, []string{"added group db", "ban db"}) {
		t.Errorf("after an acknowledgement for some time: %+v", s.Discarded)
	}
	acknowledge(0)
	if len(s.Discarded) > 0 || len(s.Acknowledgements) > 0 {
		t.Errorf("after a lasting acknowledgement: %+v, %+v", s.Discarded, s.Acknowledgements)
	}
}

func TestForgottenRequestsAreNotLost(t *testing.T) {
	s := &State{Digest: "now", Digests: []string{"earlier"}}
	for range maxHistory {
		s.AppendHistory(api.Notice{Timestamp: 100})
	}
	forgotten := []api.Notice{{Timestamp: 50, Text: "stop web"}, {Timestamp: 50, Digest: "earlier"}, {Timestamp: 50, Digest: "now"}}
	lost := []api.Notice{{Timestamp: 50, Digest: "unknown"}, {Timestamp: 150, Text: "stop db"}}
	if got := s.LostRequests(slices.Concat(forgotten, lost)); !slices.Equal(got, lost) {
		t.Errorf("got %+v", got)
	}
}
