package fencing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// attempt is one Fence in progress.
type attempt struct {
	fencer *Fencer
	fence  protocol.Fence
	// poweredOff lists the devices that switched the target off, in order, so that powerOn can switch the target on
	// again.
	poweredOff []config.FenceDevice
}

// groupByLevel groups the devices by level, lowest first. Within a level they keep their order.
func groupByLevel(devices []config.FenceDevice) [][]config.FenceDevice {
	devices = slices.Clone(devices)
	slices.SortStableFunc(devices, func(a, b config.FenceDevice) int { return a.Level - b.Level })
	var out [][]config.FenceDevice
	for _, d := range devices {
		if n := len(out); n > 0 && out[n-1][0].Level == d.Level {
			out[n-1] = append(out[n-1], d)
		} else {
			out = append(out, []config.FenceDevice{d})
		}
	}
	return out
}

// builtinReason reports whether a device has no fence agent, and if so why it cannot
// switch a node off.
func builtinReason(d config.FenceDevice, target string) (reason string, ok bool) {
	switch d.Agent {
	case config.FenceManual:
		return fmt.Sprintf("is waiting for an operator: verify that %s is powered off, then run `haven node confirm-fenced %s`", target, target), true
	case config.FenceWatchdog:
		return "is handled by the cluster, not by a fence agent", true
	}
	return "", false
}

// hasAgent reports whether a device is operated by a fence agent.
func hasAgent(d config.FenceDevice) bool {
	_, builtin := builtinReason(d, "")
	return !builtin
}

// powerOff turns the target off and reports whether that has succeeded. The message names the devices that were used,
// or the failure at each level.
func (a *attempt) powerOff(ctx context.Context) (bool, diag.Message) {
	if len(a.fence.Devices) == 0 {
		return false, diag.Message{Cause: "there is no fence device for " + a.fence.Target}
	}
	if a.fence.Target == a.fencer.options.Node {
		return false, diag.Message{Cause: "a node does not fence itself"}
	}
	if !a.fence.Before.IsZero() && a.fencer.options.Now().Reached(a.fence.Before) {
		return false, diag.Message{Cause: "not started in time: this node's permission to fence has expired"}
	}
	var failures []string
	var output diag.Output
	for _, level := range groupByLevel(a.fence.Devices) {
		if ctx.Err() != nil {
			break
		}
		if failure := a.powerOffLevel(ctx, level); failure.Cause != "" {
			failures = append(failures, failure.Cause)
			output = diag.Combine(output, failure.Output)
			continue
		}
		return true, diag.Message{Cause: "powered off by " + joinNames(level)}
	}
	if len(a.poweredOff) > 0 {
		failures = append(failures, a.fence.Target+" was powered off by "+joinNames(a.poweredOff)+", which will not power it on again")
	}
	return false, diag.Message{Cause: strings.Join(failures, "; "), Output: output}
}

// powerOffLevel switches the target off at all devices of a level, in sequence. Nothing is switched on in between:
// redundant power supplies must all be off at once. The result is empty on success.
func (a *attempt) powerOffLevel(ctx context.Context, devices []config.FenceDevice) (failure diag.Message) {
	for _, d := range devices { // fail early if the level cannot succeed
		if reason, ok := builtinReason(d, a.fence.Target); ok {
			return diag.Message{Cause: d.Name + " " + reason}
		}
		if err := a.fencer.checkUsable(ctx, d, a.fence.Target); err != nil {
			return diag.Sprintf("%s (%s): %v", diag.Own(d.Name), diag.Own(d.Agent), err)
		}
	}
	for _, d := range devices {
		if err := a.powerOffDevice(ctx, d); err != nil {
			return diag.Sprintf("%s (%s): %v", diag.Own(d.Name), diag.Own(d.Agent), err)
		}
	}
	return diag.Message{}
}

func joinNames(devices []config.FenceDevice) string {
	var list []string
	for _, d := range devices {
		list = append(list, d.Name)
	}
	return strings.Join(list, " and ")
}

// powerOffDevice switches the target off at one device and verifies that the target is off.
func (a *attempt) powerOffDevice(ctx context.Context, d config.FenceDevice) error {
	release := a.fencer.reserveDevice(d.Name)
	defer release()
	if err := a.callWithRetries(ctx, d, "off"); err != nil {
		return err
	}
	if !slices.ContainsFunc(a.poweredOff, func(o config.FenceDevice) bool { return o.Name == d.Name }) {
		a.poweredOff = append(a.poweredOff, d)
	}
	return a.verifyOff(ctx, d)
}

// callWithRetries calls an action until it succeeds: at most 1 + Retries times. A call
// that timed out is not repeated: the next level gets its turn, and the
// cluster repeats the whole attempt.
func (a *attempt) callWithRetries(ctx context.Context, d config.FenceDevice, action string) error {
	var last error
	for n := 0; n <= max(d.Retries, 0); n++ {
		if n > 0 {
			if err := process.Pause(ctx, a.fencer.options.RetryInterval); err != nil {
				return err
			}
		}
		exit, reason, err := a.fencer.programs.call(ctx, d, action, a.fence.Target)
		switch {
		case err == nil && exit == exitOK:
			return nil
		case err == nil:
			last = exitError(action, exit, reason)
		default:
			last = diag.Errorf("%s: %w", action, err)
		}
		a.fencer.options.Log.Warn("a fence device failed", "device", d.Name, "target", a.fence.Target, "action", action, "try", n+1, "error", last)
		if ctx.Err() != nil || errors.Is(err, errTimeout) || errors.Is(err, errNotFound) {
			break
		}
	}
	return last
}

// verifyOff polls the device until it reports the target off, within the
// device's timeout. An unknown state is a failure.
func (a *attempt) verifyOff(ctx context.Context, d config.FenceDevice) error {
	limit := agentTimeout(d)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, diag.Errorf("%w after %s", errTimeout, limit))
	defer cancel()
	var last error
	for failed := 0; failed <= max(d.Retries, 0); {
		exit, reason, err := a.fencer.programs.call(ctx, d, "status", a.fence.Target)
		switch {
		case err == nil && exit == exitOff:
			return nil
		case err == nil && exit == exitOK:
			failed = 0
			last = diag.New("the device reports that the target is still powered on")
		case err == nil:
			failed++
			last = exitError("status", exit, reason)
		case ctx.Err() == nil || last == nil: // otherwise the previous error is more useful
			failed++
			last = diag.Errorf("status: %w", err)
		}
		if err := process.Pause(ctx, a.fencer.options.RetryInterval); err != nil {
			if !errors.Is(last, errTimeout) {
				last = diag.Errorf("%w; %w", last, err)
			}
			break
		}
	}
	return diag.Errorf("off succeeded but status did not confirm it: %w", last)
}

// powerOn switches the target back on at the devices whose action is reboot. An
// error is only for the operator: the fencing has succeeded.
func (a *attempt) powerOn(ctx context.Context) error {
	var errs []error
	for _, d := range a.poweredOff {
		if d.Action == "off" {
			continue
		}
		release := a.fencer.reserveDevice(d.Name)
		err := a.callWithRetries(ctx, d, "on")
		release()
		if err != nil {
			errs = append(errs, diag.Errorf("%s (%s): %w", d.Name, d.Agent, err))
		}
	}
	return errors.Join(errs...)
}

// exitError describes an action that has failed. output is the agent's, and may be empty.
func exitError(action string, exit int, output string) error {
	if output == "" {
		return diag.Errorf("%s failed with exit code %d", diag.Own(action), exit)
	}
	return diag.Errorf("%s failed with exit code %d: %s", diag.Own(action), exit, diag.Output(output))
}
