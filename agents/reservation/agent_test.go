package reservation

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
)

func pair(t *testing.T) (s *storage, n1, n2 *node) {
	s = newStorage()
	return s, s.newNode(t, "n1"), s.newNode(t, "n2")
}

func TestFailover(t *testing.T) {
	s, n1, n2 := pair(t)
	n1.disks = []string{diskA, diskB}
	n2.disks = n1.disks
	expect(t, n1.monitor(), agents.Stopped, "")
	expect(t, n1.start(5), agents.Running, "")
	n1.inUse = true
	expect(t, n1.start(5), agents.Running, "")
	expect(t, n1.monitor(), agents.Running, "")
	expect(t, n2.monitor(), agents.Stopped, "")
	if s.units[diskA].aborted > 0 {
		t.Error("the second start has aborted the node's own writes")
	}

	expect(t, n2.start(6), agents.Running, "")
	expect(t, n1.monitor(), agents.Failed, "has lost the reservation") // after a unit attention
	expect(t, n1.stop(), agents.Stopped, "")
	expect(t, n1.monitor(), agents.Stopped, "")
	n1.inUse = false
	expect(t, n1.start(5), agents.Failed, "newer key")
	expect(t, n2.monitor(), agents.Running, "")

	// The stopped disks still refuse the former owner.
	expect(t, n2.stop(), agents.Stopped, "")
	expect(t, n1.start(5), agents.Failed, "newer key")
	s.expectHolder(t, diskA, "n2")
	s.expectHolder(t, diskB, "n2")

	f, err := n2.Footprint(t.Context(), n2.call())
	if err != nil || !slices.Equal(f.Fences, []string{"sda", "sdb"}) {
		t.Errorf("footprint %+v, %v", f, err)
	}
}

// Whichever of two starts is interrupted by the other, and before whichever command, the later grant gets the disks.
func TestPauseInEveryStep(t *testing.T) {
	for _, earlier := range []string{"", "n1", "n2", "n3"} { // the holder before both
		for _, grants := range [][2]uint64{{5, 6}, {6, 5}} {
			for step := 1; pauseStart(t, earlier, grants, step); step++ {
				t.Logf("holder %q, grants %v: step %d is safe", earlier, grants, step)
			}
		}
	}
}

// pauseStart lets n2 start before a command of n1's start. It returns false if there were fewer.
func pauseStart(t *testing.T, earlier string, grants [2]uint64, step int) (paused bool) {
	s := newStorage()
	nodes := map[string]*node{}
	for _, name := range []string{"n1", "n2", "n3"} {
		nodes[name] = s.newNode(t, name)
		nodes[name].disks = []string{diskA, diskB}
	}
	if earlier != "" {
		expect(t, nodes[earlier].start(4), agents.Running, "")
	}

	reports := map[string]agents.Report{}
	nodes["n1"].before = func() {
		step--
		if step == 0 {
			reports["n2"] = nodes["n2"].start(grants[1])
		}
	}
	reports["n1"] = nodes["n1"].start(grants[0])
	if step > 0 {
		return false
	}

	winner := "n1"
	if grants[1] > grants[0] {
		winner = "n2"
	}
	expect(t, reports[winner], agents.Running, "")
	s.expectHolder(t, diskA, winner)
	s.expectHolder(t, diskB, winner)
	return true
}

func TestNewSession(t *testing.T) {
	s, n1, _ := pair(t)
	expect(t, n1.start(5), agents.Running, "")
	n1.session = "n1 again"
	expect(t, n1.monitor(), agents.Failed, "has lost the reservation")
	expect(t, n1.start(5), agents.Running, "")
	s.expectHolder(t, diskA, "n1 again")
}

func TestForgottenReservation(t *testing.T) {
	s, n1, _ := pair(t)
	expect(t, n1.start(5), agents.Running, "")
	s.units = newStorage().units
	expect(t, n1.monitor(), agents.Failed, "has lost the reservation")

	// Another node may have written meanwhile.
	n1.inUse = true
	expect(t, n1.start(5), agents.Failed, "may have cached old data")
	s.expectHolder(t, diskA, "")
}

func TestForeignKey(t *testing.T) {
	s, n1, n2 := pair(t)
	n1.origin = "theirs"
	expect(t, n1.start(5), agents.Running, "")
	expect(t, n2.start(6), agents.Failed, "only if no other machine uses the disk, run sg_persist")
	expect(t, n2.stop(), agents.Stopped, "")
	s.expectHolder(t, diskA, "n1")
}

func TestStartOutsideTheCluster(t *testing.T) {
	s, n1, n2 := pair(t)
	n1.origin = ""
	expect(t, n1.start(0), agents.Running, "")
	expect(t, n1.stop(), agents.Stopped, "")
	s.expectHolder(t, diskA, "")

	expect(t, n2.start(5), agents.Running, "")
	expect(t, n1.start(0), agents.Failed, "another program")
}

func TestClone(t *testing.T) {
	_, n1, n2 := pair(t)
	n2.session = n1.session
	expect(t, n1.start(5), agents.Running, "")
	if got := n2.diagnosis(); !strings.Contains(got, "resource-failover-risk") || !strings.Contains(got, "initiator name") {
		t.Errorf("diagnosis of the clone: %s", got)
	}
	expect(t, n2.start(6), agents.Failed, "initiator name")
	expect(t, n1.monitor(), agents.Running, "")
}

func TestUnreachableStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n1, _ := pair(t)
		expect(t, n1.start(5), agents.Running, "")
		back := make(chan struct{})
		sent := make(chan struct{}, 10)
		n1.before = func() {
			sent <- struct{}{}
			<-back
		}
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			expect(t, n1.Monitor(ctx, n1.call()), agents.Soft, "not responding")
			if ctx.Err() != nil {
				t.Error("the monitor has timed out")
			}
			cancel()
		}
		expect(t, n1.stop(), agents.Stopped, "")
		if len(sent) != 1 {
			t.Errorf("%d commands are blocked", len(sent))
		}
		close(back)
		expect(t, n1.start(5), agents.Running, "")
	})
}

func TestConnectionBreaksDuringACommand(t *testing.T) {
	for _, action := range []string{"--read-reservation", "--register-ignore", "--preempt-abort", "--reserve"} {
		s, n1, n2 := pair(t)
		n1.lose = action
		expect(t, n1.start(5), agents.Running, "")
		s.expectHolder(t, diskA, "n1")
		n1.lose = action
		expect(t, n1.monitor(), agents.Running, "")

		n2.lose = action
		expect(t, n2.start(6), agents.Running, "")
		s.expectHolder(t, diskA, "n2")
	}
}

func TestDiagnose(t *testing.T) {
	s, n1, n2 := pair(t)
	expect(t, n1.start(5), agents.Running, "")
	if got := n1.diagnosis() + n2.diagnosis(); got != "" {
		t.Errorf("a good disk: %s", got)
	}
	s.expectHolder(t, diskA, "n1")

	s.units[diskB].volatile = true
	n2.attach("/dev/disk/by-id/wwn-0xc", "dm-0", "slaves")
	for path, want := range map[string]string{
		diskB:                     "resource-failover-risk: cannot reserve " + diskB + ": it does not support",
		"/dev/disk/by-id/wwn-0xc": "resource-prerequisite-missing: /dev/disk/by-id/wwn-0xc (dm-0) is not a SCSI disk; multipath",
		"/dev/disk/by-id/wwn-0xd": "resource-prerequisite-missing: there is no disk",
	} {
		n2.disks = []string{path}
		if got := n2.diagnosis(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	n2.disks = []string{diskB}
	expect(t, n2.start(6), agents.Failed, "does not support")

	late := n1.call()
	late.Earlier = []config.Resource{{Exclusive: true}}
	if found := n1.Diagnose(t.Context(), late); len(found) != 1 || found[0].Part != "order" {
		t.Errorf("after other storage: %v", found)
	}
}

func TestCheck(t *testing.T) {
	for args, want := range map[string]string{
		"":                       "takes only disks",
		"/dev/sdb":               "may be another disk",
		"/dev/mapper/mpatha":     "may be another disk",
		diskA + " /dev/sdb":      "may be another disk",
		diskA + "-part1":         "is a partition",
		"/dev/disk/by-id/../sdb": "may be another disk",
	} {
		if err := new(Agent).Check(config.Resource{Args: strings.Fields(args)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", args, err, want)
		}
	}
}
