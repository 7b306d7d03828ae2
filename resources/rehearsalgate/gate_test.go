package rehearsalgate

import (
	"context"
	"testing"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

func TestStartsAllServices(t *testing.T) {
	address := config.Resource{Address: true}
	addresses := []config.Resource{address}
	services := []config.Resource{{}}
	for name, test := range map[string]struct {
		op   protocol.Operation
		want bool
	}{
		"the first service":         {protocol.Operation{Action: api.Start, Earlier: addresses, Later: services}, true},
		"a later service":           {protocol.Operation{Action: api.Start, Earlier: services}, false},
		"an address before service": {protocol.Operation{Action: api.Start, Resource: address, Later: services}, false},
		"only addresses":            {protocol.Operation{Action: api.Start, Resource: address, Later: addresses}, true},
		"a stop":                    {protocol.Operation{Action: api.Stop}, false},
	} {
		if got := startsAllServices(test.op); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestProbeUnderANewGroupNameMayHaveSeenTheSandbox(t *testing.T) {
	var gate Gate
	ctx, cancel := context.WithCancelCause(t.Context())
	if err := gate.Enter(ctx, &config.Group{Name: "web", Resources: []config.Resource{{Name: "nginx"}}}, cancel); err != nil {
		t.Fatal(err)
	}
	moved := config.Resource{Name: "nginx", ID: config.ResourceID{Group: "web", Name: "nginx"}}
	gate.OperationStarted(protocol.Operation{ID: 1, Action: api.Probe, Group: "www", Resource: moved})
	got := gate.OperationFinished(protocol.Result{ID: 1, Action: api.Probe, Outcome: api.Running})
	if got.Outcome != api.NoResult || ctx.Err() == nil {
		t.Errorf("the core gets %s, and the rehearsal has ended with %v", got.Outcome, context.Cause(ctx))
	}
}

// The core stops a resource that a standby's monitor finds with any of these outcomes. An OCF agent causes Soft by
// exiting as "degraded", which a service in a sandbox may well be.
func TestEveryFindingDuringARehearsalIsWithheld(t *testing.T) {
	for outcome, want := range map[api.Outcome]api.Outcome{
		api.Running: api.NoResult,
		api.Soft:    api.NoResult,
		api.Failed:  api.NoResult,
		api.Stopped: api.Stopped,
	} {
		var gate Gate
		ctx, cancel := context.WithCancelCause(t.Context())
		if err := gate.Enter(ctx, &config.Group{Name: "web"}, cancel); err != nil {
			t.Fatal(err)
		}
		gate.OperationStarted(protocol.Operation{ID: 1, Action: api.Monitor, Watch: true, Group: "web"})
		if got := gate.OperationFinished(protocol.Result{ID: 1, Action: api.Monitor, Outcome: outcome}); got.Outcome != want {
			t.Errorf("the monitor finds %s, and the core gets %s; want %s", outcome, got.Outcome, want)
		}
	}
}
