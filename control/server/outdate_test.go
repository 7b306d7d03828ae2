package server_test

import (
	"context"
	"errors"
	"testing"

	"haven/cluster/api"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// fakeOutdater is a daemon that reaches other nodes.
type fakeOutdater struct {
	*controltest.Daemon
	outdate func(o control.OutdateRequest) (control.Outdated, error)
}

func (r fakeOutdater) Outdate(_ context.Context, o control.OutdateRequest) (control.Outdated, error) {
	return r.outdate(o)
}

func TestOutdate(t *testing.T) {
	daemon := fakeOutdater{controltest.New(api.Status{}), func(o control.OutdateRequest) (control.Outdated, error) {
		if o.Node != "n2" {
			return control.Outdated{}, &control.Error{Code: api.CodeTimeout, Text: "node n3 has not answered"}
		}
		return control.Outdated{Code: 4, Text: o.Resource + " is outdated now"}, nil
	}}
	client := control.Dial(controltest.Serve(t, daemon, server.NewJournal(1)))
	defer client.Close()
	if got, err := client.Outdate(t.Context(), control.OutdateRequest{Node: "n2", Resource: "r0"}); err != nil ||
		got != (control.Outdated{Code: 4, Text: "r0 is outdated now"}) {
		t.Errorf("got %+v, %v", got, err)
	}
	for o, code := range map[control.OutdateRequest]api.Code{{Node: "n3", Resource: "r0"}: api.CodeTimeout, {Node: "n2"}: api.CodeUsage} {
		var e *control.Error
		if _, err := client.Outdate(t.Context(), o); !errors.As(err, &e) || e.Code != code {
			t.Errorf("%+v: %v, want code %d", o, err, code)
		}
	}
}
