package volume

import (
	"strings"
	"testing"

	"haven/agents/drbd"
	"haven/config"
)

// decisionTest changes two copies, and expects the decision's description to contain want.
type decisionTest struct {
	name      string
	change    func(n1, n2 *Copy)
	confirmed string
	want      string
}

func describe(d decision, err error) string {
	switch {
	case err != nil:
		return "refuse: " + err.Error()
	case d.confirm != nil:
		return "confirm " + d.confirm[0].Target + ": " + d.confirm[0].Reason
	case d.wait != "":
		return "wait: " + d.wait
	case d.step.Action != "":
		return "do " + d.step.Node + " " + string(d.step.Action) + " " + d.step.Arg
	}
	return "done"
}

func testDecisions(t *testing.T, goal Goal, initial func() [2]*Copy, tests []decisionTest) {
	t.Helper()
	for _, test := range tests {
		s := &situation{resource: "r0", copies: initial(), confirmed: strings.Fields(test.confirmed), unattended: true, blank: map[string]bool{}}
		if test.change != nil {
			test.change(s.copies[0], s.copies[1])
		}
		d, err := s.next(goal)
		for d.checkBlank != nil {
			s.blank[targetOf(d.checkBlank)] = true
			d, err = s.next(goal)
		}
		if got := describe(d, err); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

const both = "n1:/dev/a n2:/dev/a"

func TestCreateDecides(t *testing.T) {
	luks := func(_, n2 *Copy) { n2.Disk.Signatures = []string{"crypto_LUKS"} }
	testDecisions(t, createExt4(), blankPair, []decisionTest{
		{"blank", nil, "", "do n1 write-file"},
		{"signature", luks, "", "confirm n2:/dev/a"},
		{"no signature", func(_, n2 *Copy) { n2.Disk.Written = true }, "", "n2 is not blank (unknown data; its size is 1"},
		{"confirmation of another node or disk", luks, "n1:/dev/a n2:/dev/b", "confirm n2:/dev/a"},
		{"confirmed", luks, "n2:/dev/a", "do n2 wipe"},
		{"foreign metadata", func(_, n2 *Copy) { n2.Disk.Metadata = usedMetadata }, "", "confirm n2"},
		{"foreign fresh metadata", func(_, n2 *Copy) { n2.Disk.Metadata = freshMetadata }, "", "confirm n2"},
		{"failed probe", func(_, n2 *Copy) { n2.Disk.Unusable = "I/O error" }, both, "refuse: cannot use"},
		{"too small", func(_, n2 *Copy) { n2.Disk.Size = 2 << 20 }, "", "too small"},
		{"no mkfs", func(_, n2 *Copy) { n2.Host.Filesystems = nil }, "", "install e2fsprogs"},
		{"mixed versions", func(_, n2 *Copy) { n2.Host.Version = "9.2.1" }, "", "the same version"},
		{"equal host names", func(_, n2 *Copy) { n2.Host.Name = "n1" }, "", "the same host name"},
		{"other host name", func(_, n2 *Copy) { n2.Host.Name = "b.example" }, "", `on "b.example"`},
		{"port in use", func(_, n2 *Copy) { n2.Host.UsedPorts = []int{7788} }, "", "10.0.0.11:7789"},
		{"minors in use", func(n1, n2 *Copy) {
			n1.Host.UsedMinors = []int{1}
			n2.Host.UsedMinors = []int{0}
		}, "", "/dev/drbd2 minor 2"},
	})
}

func TestRepeatedCreateDecides(t *testing.T) {
	raw := func(n1, _ *Copy) {
		n1.Disk.Signatures = nil
		n1.Disk.Written = false
	}
	unfinished := func(n1, n2 *Copy) {
		raw(n1, n2)
		n1.Device.Mount = ""
		n1.Formatting = true
	}
	testDecisions(t, createExt4(), servingPair, []decisionTest{
		{"in use", nil, both, "done"},
		{"raw", raw, both, "done"},
		{"unfinished", unfinished, "", "do n1 format"},
		{"unfinished, but written since", func(n1, n2 *Copy) {
			unfinished(n1, n2)
			n1.Disk.Written = true
		}, "", "do n1 finish-format"},
		{"half an xfs", func(n1, _ *Copy) {
			n1.Formatting = true
			n1.Disk.PartialXFS = true
		}, "", "do n1 format"},
		{"another disk", func(_, n2 *Copy) { n2.Disk.Path = "/dev/b" }, both, "with another disk"},
		{"new disk", newDisk, both, "refuse: r0 already exists"},
		{"new machine", newMachine, both, "refuse: r0 already exists"},
		{"split brain", splitBrain, both, "refuse: r0 already exists"},
		{"metadata made by hand behind raw data", func(n1, n2 *Copy) {
			for _, c := range []*Copy{n1, n2} {
				c.Device = Device{}
				c.Disk.Signatures = nil
				c.Disk.Metadata = freshMetadata
			}
		}, "", "confirm n1"},
		{"mkfs frozen by the peer's reboot", func(n1, n2 *Copy) {
			*n1 = Copy{Node: "n1", Busy: format}
			n2.Device = Device{}
		}, "", "do n2 up"},
	})

	goal := createExt4()
	goal.Cluster.Groups = []config.Group{{Resources: []config.Resource{{Agent: "drbddisk", Args: []string{"r0"}}}}}
	testDecisions(t, goal, servingPair, []decisionTest{{"unfinished, in a group", unfinished, "", "confirm n1"}})
}

func TestResyncDecides(t *testing.T) {
	after := func(first, second func(n1, n2 *Copy)) func(n1, n2 *Copy) {
		return func(n1, n2 *Copy) {
			first(n1, n2)
			second(n1, n2)
		}
	}
	testDecisions(t, resyncOf("n2"), servingPair, []decisionTest{
		{"healthy", nil, both, "done"},
		{"new disk", newDisk, "", "do n2 create-metadata"},
		{"small disk", after(newDisk, func(_, n2 *Copy) { n2.Disk.Size -= blockSize }), both, "too small"},
		{"used disk", after(newDisk, func(_, n2 *Copy) { n2.Disk.Signatures = []string{"gpt"} }), "", "confirm n2"},
		{"disk in use", after(newDisk, func(_, n2 *Copy) { n2.Disk.Unusable = "in use" }), both, "cannot use"},
		{"other path", after(newDisk, func(_, n2 *Copy) { n2.Disk.Path = "/dev/b" }), "", `disk "/dev/b"`},
		{"other path, still attached", func(_, n2 *Copy) { n2.Disk.Path = "/dev/b" }, "", "drbdadm detach r0"},
		{"outdated source", after(newDisk, func(n1, _ *Copy) { n1.Device.State = drbd.Outdated }), "", "OLDER"},
		{"diskless source", func(n1, _ *Copy) { n1.Device.State = drbd.Diskless }, both, "no complete replica"},
		{"inconsistent source", func(n1, _ *Copy) { n1.Device.State = drbd.Inconsistent }, both, "no complete replica"},
		{"detached", func(_, n2 *Copy) { n2.Device.State = drbd.Diskless }, "", "do n2 up"},
		{"foreign disk", after(unrelatedData, func(_, n2 *Copy) { n2.Device = Device{} }), "", "confirm n2"},
		{"new machine", newMachine, "", "do n1 up"},
		{"new address", newAddress, "", "10.0.0.12:7788"},
		{"split brain", splitBrain, "", "confirm n2"},
		{"split brain, confirmed", splitBrain, both, "do n2 discard"},
		{"no Primary", after(splitBrain, func(n1, _ *Copy) { n1.Device.Primary = false }), both, "do n2 invalidate"},
		{"no Primary, DRBD 9", after(splitBrain, func(n1, n2 *Copy) {
			n1.Device.Primary = false
			n2.Host.Version = "9.2.16"
		}), both, "do n2 wipe"},
		{"Primary without a disk", func(_, n2 *Copy) {
			n2.Device.Primary = true
			n2.Device.State = drbd.Diskless
		}, both, "only on a Secondary"},
		{"Primary target", after(splitBrain, func(_, n2 *Copy) { n2.Device.Primary = true }), both, "n2 is Primary"},
		{"unrelated data", unrelatedData, both, "do n2 wipe"},
		{"out of sync", func(n1, _ *Copy) { n1.Device.OutOfSync = true }, "", "confirm n2"},
	})

	goal := resyncOf("n2")
	goal.Newest = "n2"
	testDecisions(t, goal, servingPair, []decisionTest{
		{"newest, blank", newDisk, "", "only up-to-date data"},
		{"newest, down", func(_, n2 *Copy) { n2.Device = Device{} }, "", "only up-to-date data"},
		{"newest, split brain", splitBrain, "", "only up-to-date data"},
		{"newest, confirmed", newDisk, both, "do n2 create-metadata"},
	})
}

func TestResyncAfterARestoreDecides(t *testing.T) {
	apart := func(change func(n1, n2 *Copy)) func(n1, n2 *Copy) {
		return func(n1, n2 *Copy) {
			for _, c := range []*Copy{n1, n2} {
				c.KeptApart = true
				c.Device.Connected = false
				c.Device.StandAlone = true
			}
			change(n1, n2)
		}
	}
	unchanged := func(_, _ *Copy) {}
	goal := resyncOf("n2")
	goal.Mismatch = true
	testDecisions(t, goal, servingPair, []decisionTest{
		{"kept apart", apart(unchanged), "", "confirm n2"},
		{"confirmed", apart(unchanged), both, "do n2 discard-copy"},
		{"restored during a resync", apart(func(_, n2 *Copy) { n2.Device.State = drbd.Inconsistent }), both, "do n2 discard-copy"},
		{"Primary target", apart(func(_, n2 *Copy) { n2.Device.Primary = true }), both, "n2 is Primary"},
		{"blank", apart(func(_, n2 *Copy) { n2.Device.Blank = true }), both, "wait: waiting for the cluster"},
		{"new disk", apart(newDisk), "", "do n2 create-metadata"},
		{"no daemon has joined", func(n1, n2 *Copy) {
			n1.Device = Device{}
			n2.Device = Device{}
		}, both, "wait: waiting for both nodes to join"},
		{"repaired meanwhile", nil, both, "done"},
	})
}

func TestGrowDecides(t *testing.T) {
	testDecisions(t, Grow{}, servingPair, []decisionTest{
		{"both enlarged", enlarge, "", "do n1 resize"},
		{"device grown already", nil, "", "do n1 grow-filesystem"},
		{"one enlarged", func(n1, _ *Copy) {
			n1.Disk.Size *= 2
			n1.Device.Filesystem = ""
		}, "", "fills /dev/a on n2"},
		{"during a resync", func(n1, n2 *Copy) {
			enlarge(n1, n2)
			n2.Device.State = drbd.Inconsistent
		}, "", "wait"},
		{"disconnected", splitBrain, "", "only while it is replicating"},
		{"no Primary", func(n1, _ *Copy) { n1.Device.Primary = false }, "", "start its group"},
	})
}
