package local

import (
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
)

// handleHealth records the health of a fence device.
func (x *fencer) handleHealth(ev protocol.FenceHealth) {
	ln := x.local
	if ev.OK {
		ln.consensus.RecordFenceCheck(ev.Device, ev.Took)
	}
	subject := protocol.DeviceTarget{Device: ev.Device, Target: ev.Target}
	old, known := x.checks[subject]
	wasFailing := x.isFailing(ev.Device)
	x.checks[subject] = ev
	if known && old.OK == ev.OK && old.Refused == ev.Refused && old.Fix == ev.Fix {
		return
	}

	ln.Invalidate()
	isFailing := x.isFailing(ev.Device)
	if isFailing && !wasFailing {
		ln.Publish(api.Notice{Level: api.LevelError, Kind: api.NoticeFencing, Output: ev.Output},
			"fence device %s is not working from this node: %s", ev.Device, ev.Reason)
	} else if wasFailing && !isFailing {
		ln.Note(api.LevelInfo, api.NoticeFencing, "", "", "fence device %s is working again", ev.Device)
	}
}

// isFailing reports whether the named device fails for one of its targets.
func (x *fencer) isFailing(name string) bool {
	for _, d := range x.local.consensus.Config().Fencing {
		if d.Name == name {
			return x.statusOf(d).State == api.CheckFailed
		}
	}
	return false
}

// statusOf sums up the checks of a device. The reason is that of the first target for which the device fails.
func (x *fencer) statusOf(d config.FenceDevice) api.DeviceStatus {
	status := api.DeviceStatus{Name: d.Name, Agent: d.Agent, Targets: d.Targets, State: api.CheckUnknown}
	for _, target := range d.Targets {
		check, known := x.checks[protocol.DeviceTarget{Device: d.Name, Target: target}]
		if !known {
			continue
		}
		if status.State != api.CheckFailed {
			status.State = api.CheckOK
			status.Reason = check.Reason
			status.Output = check.Output
			status.Fix = check.Fix
		}
		if !check.OK {
			status.State = api.CheckFailed
			status.FailedTargets = append(status.FailedTargets, target)
		}
	}
	return status
}

// DeviceStatus returns the health of each configured fence device, as seen from this node.
func (ln *Node) DeviceStatus() []api.DeviceStatus {
	var out []api.DeviceStatus
	for _, d := range ln.consensus.Config().Fencing {
		out = append(out, ln.fencer.statusOf(d))
	}
	return out
}

// failedDevices returns Condition.FailedDevices and Condition.StillFenceable.
func (x *fencer) failedDevices() (names []string, stillFenceable []protocol.DeviceTarget) {
	for _, d := range x.local.consensus.Config().Fencing {
		if x.statusOf(d).State != api.CheckFailed {
			continue
		}
		names = append(names, d.Name)
		for _, target := range d.Targets {
			if subject := (protocol.DeviceTarget{Device: d.Name, Target: target}); x.checks[subject].OK {
				stillFenceable = append(stillFenceable, subject)
			}
		}
	}
	return names, stillFenceable
}

// refusedTargets returns Condition.RefusesDeviceFor.
func (x *fencer) refusedTargets() (targets []string) {
	for _, d := range x.local.consensus.Config().Fencing {
		for _, target := range d.Targets {
			if x.checks[protocol.DeviceTarget{Device: d.Name, Target: target}].Refused {
				targets = append(targets, target)
			}
		}
	}
	return targets
}
