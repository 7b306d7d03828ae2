package volume

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"haven/config"
)

func unusedPair() [2]*Copy {
	pair := servingPair()
	pair[0].Device = pair[1].Device
	return pair
}

func TestDeleteDecides(t *testing.T) {
	testDecisions(t, Delete{Cluster: testCluster()}, unusedPair, []decisionTest{
		{"unused", nil, "", "mount -o ro -t ext4 /dev/a /mnt"},
		{"confirmed", nil, "r0", "do n1 down"},
		{"split brain", splitBrain, "", "it may differ"},
		{"Primary", func(_, n2 *Copy) { n2.Device.Primary = true }, "r0", "refuse: r0 is Primary on n2"},
		{"up on one node", func(n1, _ *Copy) { n1.Device = Device{} }, "r0", "do n2 down"},
		{"in drbd.conf", func(_, n2 *Copy) { n2.File.Path = "/etc/drbd.conf" }, "r0", "no file of its own"},
		{"shared file", func(_, n2 *Copy) { n2.File.Text += "resource r1 { }" }, "r0", "no file of its own"},
	})
	used := testCluster()
	used.Groups = []config.Group{{Name: "data", Resources: []config.Resource{{Agent: "drbddisk"}}}}
	testDecisions(t, Delete{Cluster: used}, unusedPair, []decisionTest{{"in a group", nil, "r0", "refuse: group data uses r0"}})
}

func TestInterruptedDeleteKeepsTheData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashEverywhere(t, Delete{Cluster: testCluster()}, unusedPair, nil, "r0", func(p *fakePair) {
			for _, c := range p.copies {
				if c.isDefined() || c.Device.State != "" || c.content() != "ext4, DRBD metadata" {
					t.Errorf("%s ends as %+v", c.Node, c)
				}
			}
		})
	})
}

func TestDryRunNamesTheLossAndChangesNothing(t *testing.T) {
	usedDisk := func(_, n2 *Copy) { n2.Disk.Written = true }
	for _, test := range []struct {
		goal Goal
		pair [2]*Copy
		want string
	}{
		{createExt4(), changed(blankPair, usedDisk)(), "/dev/a on n2 is not blank"},
		{resyncOf("n2"), changed(servingPair, splitBrain)(), "any data that differs from n1 would be lost"},
		{Grow{}, changed(servingPair, enlarge)(), "resizing"},
		{Delete{Cluster: testCluster()}, unusedPair(), "The data stays on /dev/a"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newFakePair(test.pair)
			command := p.command()
			command.DryRun = true
			said := ""
			command.Progress = func(text string) { said += text }
			_, err := command.Run(t.Context(), test.goal)
			if !errors.Is(err, ErrDryRun) || p.changes > 0 || !strings.Contains(said, test.want) {
				t.Errorf("%T: %v after %d changes: %s", test.goal, err, p.changes, said)
			}
		})
	}
}

func TestCreateChoosesTheLink(t *testing.T) {
	cabled := func(n1, n2 *Copy) {
		n1.Host.Addresses = []netip.Addr{netip.MustParseAddr("10.7.0.1"), netip.MustParseAddr("10.8.0.1")}
		n2.Host.Addresses = []netip.Addr{netip.MustParseAddr("10.7.0.2")}
	}
	for link, want := range map[string]string{
		"10.1.0.0/24":             "10.1.0.12:7788",
		"10.7.0.0/24":             "10.7.0.2:7788",
		"10.8.0.1/32 10.7.0.2/32": "10.8.0.1:7788",
		"10.8.0.0/24":             "refuse: n2 must have one address",
		"10.7.0.0/16 10.8.0.0/16": "refuse: n1 must have one address",
	} {
		goal := createExt4()
		goal.Cluster.Nodes[0].Addresses = []string{"10.0.0.11", "10.1.0.11"}
		goal.Cluster.Nodes[1].Addresses = []string{"10.0.0.12", "10.1.0.12"}
		for word := range strings.FieldsSeq(link) {
			goal.Link = append(goal.Link, netip.MustParsePrefix(word))
		}
		testDecisions(t, goal, blankPair, []decisionTest{{link, cabled, "", want}})
		testDecisions(t, goal, servingPair, []decisionTest{{link, nil, "", "replicates over 10.0.0.11"}})
	}
}
