package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"haven/agents/drbd"
)

// checkHealthy checks that both nodes have n1's data, and how often mkfs has run.
func (p *fakePair) checkHealthy(t *testing.T, formats int) {
	t.Helper()
	for _, c := range p.copies {
		hasData := slices.Equal(c.Disk.Signatures, []string{"ext4"}) && slices.Equal(c.Disk.Generations, []uint64{10})
		if !hasData || c.Device.State != drbd.UpToDate || !c.Device.Connected || c.Formatting {
			t.Errorf("%s ends as %+v, %+v", c.Node, c.Disk, c.Device)
		}
	}
	if p.formats != formats {
		t.Errorf("mkfs has run %d times, want %d", p.formats, formats)
	}
}

// crashEverywhere crashes a command before each of its changes, cuts the power of some nodes, and repeats it.
func crashEverywhere(t *testing.T, goal Goal, initial func() [2]*Copy, cut []int, confirmed string, check func(*fakePair)) {
	for crashAt := 1; ; crashAt++ {
		p := newFakePair(initial())
		p.crashAt = crashAt
		command := p.command(strings.Fields(confirmed)...)
		_, err := command.Run(t.Context(), goal)
		crashed := errors.Is(err, errCrash)
		if crashed {
			p.restartDaemons()
			for _, i := range cut {
				p.down(p.copies[i])
			}
			_, err = command.Run(t.Context(), goal)
		}
		check(p)
		if err != nil || t.Failed() {
			t.Fatalf("crash at change %d, power cut of %v: %v", crashAt, cut, err)
		}
		if !crashed {
			return
		}
	}
}

func changed(initial func() [2]*Copy, change func(n1, n2 *Copy)) func() [2]*Copy {
	return func() [2]*Copy {
		pair := initial()
		change(pair[0], pair[1])
		return pair
	}
}

func TestInterruptions(t *testing.T) {
	usedDisk := func(_, n2 *Copy) { n2.Disk = servingPair()[1].Disk }
	for _, test := range []struct {
		name      string
		goal      Goal
		initial   func() [2]*Copy
		confirmed string
		formats   int
	}{
		{"create", createExt4(), blankPair, "", 1},
		{"create on a used disk", createExt4(), changed(blankPair, usedDisk), "n2:/dev/a", 1},
		{"new disk", resyncOf("n2"), changed(servingPair, newDisk), "", 0},
		{"new machine", resyncOf("n2"), changed(servingPair, newMachine), "", 0},
		{"split brain", resyncOf("n2"), changed(servingPair, splitBrain), "n2:/dev/a", 0},
		{"unrelated data", resyncOf("n2"), changed(servingPair, unrelatedData), "n2:/dev/a", 0},
	} {
		for _, cut := range [][]int{nil, {0}, {1}, {0, 1}} {
			t.Run(fmt.Sprint(test.name, cut), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					check := func(p *fakePair) { p.checkHealthy(t, test.formats) }
					crashEverywhere(t, test.goal, test.initial, cut, test.confirmed, check)
				})
			})
		}
	}
}

// DRBD 8.4 accepts a connection from any address, so being connected does not prove that the source knows the new one.
func TestSourceLearnsTheAddressOfANewMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashEverywhere(t, resyncOf("n2"), changed(servingPair, newAddress), nil, "", func(p *fakePair) {
			p.checkHealthy(t, 0)
			if !strings.Contains(p.adjusted["n1"], "10.0.0.12") {
				t.Error("the kernel of n1 still has the old address of n2")
			}
		})
	})
}

func TestNewMachineGetsItsOwnPathOfHaven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakePair(changed(servingPair, newMachine)())
		n2 := p.copies[1]
		n2.Host.Haven = "/bin/haven"
		if _, err := p.command().Run(t.Context(), resyncOf("n2")); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(n2.File.Text, `"/bin/haven drbd`) {
			t.Errorf("the resource file of n2 is:\n%s", n2.File.Text)
		}
	})
}

func TestInterruptedGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		crashEverywhere(t, Grow{}, changed(servingPair, enlarge), nil, "", func(p *fakePair) {
			if want := p.copies[0].Disk.capacity(); p.grownTo != want {
				t.Errorf("the file system has %d bytes, want %d", p.grownTo, want)
			}
		})
	})
}

func TestConcurrentCreates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakePair(blankPair())
		var commands sync.WaitGroup
		for range 3 {
			commands.Go(func() {
				if _, err := p.command().Run(t.Context(), createExt4()); err != nil {
					t.Error(err)
				}
			})
		}
		commands.Wait()
		p.checkHealthy(t, 1)
	})
}

// before runs interfere once, just before the command's first request for an action.
func (c *Command) before(action Action, interfere func()) {
	call := c.Call
	once := sync.OnceFunc(interfere)
	c.Call = func(ctx context.Context, node string, r Request) (Reply, error) {
		if r.Step.Action == action {
			once()
		}
		return call(ctx, node, r)
	}
}

func TestDiskGetsDataAfterTheDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakePair(blankPair())
		disk := &p.copies[0].Disk
		command := p.command()
		command.before(createMetadata, func() { disk.Signatures = []string{"LVM2_member"} })
		if _, err := command.Run(t.Context(), createExt4()); err == nil || disk.Metadata != noMetadata {
			t.Errorf("got %v, and the disk %+v; want a refusal", err, disk)
		}
	})
}

func TestOppositeResyncsLeaveOneCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakePair(changed(servingPair, unrelatedData)())
		p.copies[0].Device.Primary = false
		command := p.command("n1:/dev/a")
		command.before(wipe, func() {
			p.crashAt = 4 // once n2 is wiped
			if _, err := p.command("n2:/dev/a").Run(t.Context(), resyncOf("n2")); !errors.Is(err, errCrash) {
				t.Error(err)
			}
		})
		if _, err := command.Run(t.Context(), resyncOf("n1")); err == nil || p.copies[0].content() == "" {
			t.Errorf("got %v, and the last copy %+v; want a refusal", err, p.copies[0].Disk)
		}
	})
}

func TestServerRejects(t *testing.T) {
	server := newFakePair(blankPair()).servers["n1"]
	for _, r := range []Request{
		{Resource: "../passwd"},
		{Resource: "--force"},
		{Resource: "all"},
		{Resource: "r0", Disk: "/dev/a", CheckBlank: maxSmallDisk + 1},
		{Resource: "r0", Disk: "/etc/shadow"},
		{Resource: "r0", Disk: "/dev/../etc/shadow"},
		{Resource: "r0", Disk: `/dev/a"; }`},
		{Resource: "r0", Step: Step{Action: format, Arg: "/../../tmp/x"}},
		{Resource: "r0", Step: Step{Action: writeFile, Arg: "resource r1 {}"}},
		{Resource: "r0", Step: Step{Action: writeFile, Arg: "resource r0 {} include /tmp/x;"}},
	} {
		if _, err := server.Serve(t.Context(), r); err == nil {
			t.Errorf("%q, %q, %+v is accepted", r.Resource, r.Disk, r.Step)
		}
	}
}
