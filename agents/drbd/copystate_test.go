package drbd

import (
	"strings"
	"testing"

	"haven/agents"
)

// primaryWith returns a Primary whose own disk and whose peer are in the given states.
func primaryWith(disk, connection, replication, peerDisk string) *Status {
	peer := Peer{Name: "n2", Connection: connection, Volumes: []PeerVolume{{Replication: replication, Disk: peerDisk}}}
	return &Status{Resource: "r0", Version: "9.3.3", Configured: true, Role: primary, Volumes: []Disk{{Role: primary, State: disk}}, Peers: []Peer{peer}}
}

func suspended(s *Status) *Status {
	s.Suspended = "for a test"
	return s
}

func TestCopyOfAPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		status      *Status
		unfit, sole bool
		monitor     agents.Outcome
	}{
		"in sync":                     {primaryWith(UpToDate, "Connected", Established, UpToDate), false, false, agents.Running},
		"writes alone":                {primaryWith(UpToDate, "Connecting", "Off", Outdated), false, true, agents.Soft},
		"frozen without its peer":     {suspended(primaryWith(UpToDate, "Connecting", "Off", "DUnknown")), false, false, agents.Soft},
		"frozen beside a failed disk": {suspended(primaryWith(UpToDate, "Connected", Established, Diskless)), false, true, agents.Soft},
		"its disk has failed":         {primaryWith(Diskless, "Connected", Established, UpToDate), true, false, agents.Soft},
		"waits for the only disk":     {suspended(primaryWith(Diskless, "Connecting", "Off", "DUnknown")), true, false, agents.Soft},
		"the only copy has failed":    {suspended(primaryWith(Diskless, "Connecting", "Off", Outdated)), true, false, agents.Soft},
		"returns errors":              {primaryWith(Diskless, "Connecting", "Off", "DUnknown"), true, false, agents.Failed},
		"both disks have failed":      {suspended(primaryWith(Diskless, "Connected", Established, Diskless)), true, false, agents.Soft},
	} {
		state := c.status.CopyState(true)
		if (state.Unfit != "") != c.unfit || (state.Sole != "") != c.sole {
			t.Errorf("%s: %+v", name, state)
		}
		outcome, reason := c.status.Health()
		if c.unfit && strings.Contains(reason, "resume-io") {
			t.Errorf("%s: the advice would cause I/O errors: %s", name, reason)
		}
		if outcome != c.monitor {
			t.Errorf("%s: the monitor returns %s: %s", name, outcome, reason)
		}
	}
}

func TestDisksAreComparedOnlyDuringPlainReplication(t *testing.T) {
	for replication, want := range map[string]bool{Established: true, "VerifyS": false, "VerifyT": false, "SyncSource": false, "Off": false} {
		if got := primaryWith(UpToDate, "Connected", replication, UpToDate).onlyReplicates(); got != want {
			t.Errorf("%s: got %v", replication, got)
		}
	}
}

// The readings from before a resync or a verification must not count for the 30 s after it.
func TestMeasurementStartsOverAfterOtherWork(t *testing.T) {
	var loads diskLoads
	k := &Kernel{Root: t.TempDir()}
	loads.measure(k, primaryWith(UpToDate, "Connected", Established, UpToDate))
	if loads.meters["r0"] == nil {
		t.Fatalf("the meters during replication are %v", loads.meters)
	}
	loads.measure(k, primaryWith(UpToDate, "Connected", "VerifyS", UpToDate))
	if len(loads.meters) != 0 {
		t.Errorf("the meters during a verification are %v", loads.meters)
	}
}
