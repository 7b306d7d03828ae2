package fencing

import (
	"context"
	"slices"
	"strings"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
)

// QueryPower starts asking whether a node is off, and switches nothing. The FenceResult is delivered exactly once, unless
// the Fencer is closed first. It says Off only if all devices of one level do.
//
// The devices are not reserved: the core repeats the query for as long as a repair lasts, which would starve their
// health checks.
func (f *Fencer) QueryPower(e protocol.QueryPower) {
	f.start(func() {
		result := f.queryLevels(f.ctx, e)
		if f.ctx.Err() == nil {
			f.options.Deliver(result)
		}
	})
}

// queryLevels asks one level after the other. An "on" does not end the query, because an outlet has power even while
// the controller of the next level knows that the machine is off.
func (f *Fencer) queryLevels(ctx context.Context, e protocol.QueryPower) protocol.FenceResult {
	var reasons []string
	var output diag.Output
	for _, level := range groupByLevel(e.Devices) {
		doubt := f.whyNotOff(ctx, level, e.Target)
		if doubt.Cause == "" {
			return protocol.FenceResult{ID: e.ID, Off: true, Reason: e.Target + " is powered off, according to " + joinNames(level)}
		}
		reasons = append(reasons, doubt.Cause)
		output = diag.Combine(output, doubt.Output)
	}
	return protocol.FenceResult{ID: e.ID, Reason: strings.Join(reasons, "; "), Output: output}
}

// whyNotOff returns why the devices of one level do not prove that the target is off. The result is empty if they do.
func (f *Fencer) whyNotOff(ctx context.Context, level []config.FenceDevice, target string) diag.Message {
	if i := slices.IndexFunc(level, func(d config.FenceDevice) bool { return !hasAgent(d) }); i >= 0 {
		return diag.Message{Cause: "fence device " + level[i].Name + " cannot be asked whether " + target + " is off"}
	}
	for _, d := range level {
		off, err := f.reportsOff(ctx, d, target)
		if err != nil {
			return diag.Sprintf("fence device %s cannot tell whether %s is off: %v", diag.Own(d.Name), diag.Own(target), err)
		}
		if !off {
			return diag.Message{Cause: "fence device " + d.Name + " reports that " + target + " is powered on"}
		}
	}
	return diag.Message{}
}

// reportsOff asks one device for the power state of the target, unless the device may answer for another machine.
func (f *Fencer) reportsOff(ctx context.Context, d config.FenceDevice, target string) (bool, error) {
	if err := f.checkUsable(ctx, d, target); err != nil {
		return false, err
	}
	exit, reason, err := f.programs.call(ctx, d, "status", target)
	switch {
	case err != nil:
		return false, diag.Errorf("status: %w", err)
	case exit != exitOK && exit != exitOff:
		return false, exitError("status", exit, reason)
	}
	return exit == exitOff, nil
}
