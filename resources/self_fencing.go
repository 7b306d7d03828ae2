package resources

import (
	"context"
	"errors"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/diag"
)

// checkSelfFencing checks whether a group's storage fences itself. It does so only after a monitor that asks for the
// check and has found its resource running. If the check times out, the answer is unknown.
func checkSelfFencing(ctx context.Context, options *Options, op protocol.Operation, outcome api.Outcome) protocol.SelfFencing {
	if !op.CheckSelfFencing || outcome != api.Running && outcome != api.Soft {
		return protocol.SelfFencing{}
	}
	call := &agents.Call{
		Group: op.Group, Resource: op.Resource, Earlier: op.Earlier, Later: op.Later,
		Runner: Programs{Purpose: "self-fencing"}.Transient(), Log: options.Log,
	}
	err := agents.CheckSelfFencing(ctx, options.Registry, call, "/sys")
	if err != nil && ctx.Err() != nil {
		return protocol.SelfFencing{}
	}
	if unfenced, ok := errors.AsType[*agents.UnfencedError](err); ok && unfenced.Exclusive {
		return protocol.SelfFencing{WhyNot: diag.Of(unfenced.Unwrap()).Cause, Unfenced: unfenced.Resource}
	}
	if err != nil {
		return protocol.SelfFencing{WhyNot: diag.Of(err).Cause}
	}
	return protocol.SelfFencing{Holds: true}
}
