package volume

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"haven/agents/drbd"
	testmachine "haven/test/support/machine"
)

func TestDataWithoutASignatureIsKept(t *testing.T) {
	metadataByHand := func(n1, n2 *Copy) {
		for _, c := range []*Copy{n1, n2} {
			c.Device = Device{}
			c.Disk = blankDisk()
			c.Disk.Metadata = freshMetadata
		}
	}
	attachedByHand := func(n1, n2 *Copy) {
		n1.Device.Connected = false
		n2.Device = Device{State: drbd.Inconsistent, StandAlone: true}
		n2.Disk = blankDisk()
		n2.Disk.Metadata = freshMetadata
	}
	disk := blankDisk()
	for _, test := range []struct {
		name    string
		goal    Goal
		initial func() [2]*Copy
		node    string
		last    int64 // the last byte that can have data
	}{
		{"create, first node", createExt4(), blankPair, "n1", disk.Size - 1},
		{"create, second node", createExt4(), blankPair, "n2", disk.Size - 1},
		{"create, metadata by hand", createExt4(), changed(servingPair, metadataByHand), "n1", disk.capacity() - 1},
		{"new disk", resyncOf("n2"), changed(servingPair, newDisk), "n2", disk.Size - 1},
		{"new machine", resyncOf("n2"), changed(servingPair, newMachine), "n2", disk.Size - 1},
		{"attached by hand", resyncOf("n2"), changed(servingPair, attachedByHand), "n2", disk.capacity() - 1},
	} {
		for _, at := range []int64{blockSize, disk.Size / 2, test.last} {
			t.Run(fmt.Sprint(test.name, " at ", at), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := newFakePair(test.initial())
					p.rawData = map[string]int64{test.node: at}
					_, err := p.command().Run(t.Context(), test.goal)
					if !errors.Is(err, errNotConfirmed) || p.changes > 0 {
						t.Fatalf("got %v after %d changes; want a question, and none", err, p.changes)
					}
					if _, err := p.command(test.node+":/dev/a").Run(t.Context(), test.goal); err != nil {
						t.Errorf("with a confirmation: %v", err)
					}
				})
			})
		}
	}
}

func TestBlankDiskIsConfirmedAndNotRead(t *testing.T) {
	for _, test := range []struct {
		name       string
		goal       Goal
		copies     [2]*Copy
		size       int64
		unattended bool
	}{
		{"create at a terminal", createExt4(), blankPair(), maxSmallDisk, false},
		{"create by a script", createExt4(), blankPair(), 8 << 40, true},
		{"resync at a terminal", resyncOf("n2"), changed(servingPair, newDisk)(), maxSmallDisk, false},
		{"resync by a script", resyncOf("n2"), changed(servingPair, newDisk)(), 8 << 40, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newFakePair(test.copies)
			for _, c := range p.copies {
				c.Disk.Size = test.size
			}
			command := p.command("n1:/dev/a")
			command.Unattended = test.unattended
			if _, err := command.Run(t.Context(), test.goal); !errors.Is(err, errNotConfirmed) || p.changes > 0 {
				t.Fatalf("%s: got %v after %d changes; want a question, and none", test.name, err, p.changes)
			}
			command.Confirmed = append(command.Confirmed, "n2:/dev/a")
			if _, err := command.Run(t.Context(), test.goal); err != nil || p.bytesRead > 0 {
				t.Errorf("%s: got %v after reading %d bytes", test.name, err, p.bytesRead)
			}
		})
	}
}

func TestUnreadableDiskIsNotBlank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newFakePair(blankPair())
		p.readErr = syscall.EIO
		if _, err := p.command().Run(t.Context(), createExt4()); !errors.Is(err, syscall.EIO) || p.changes > 0 {
			t.Errorf("got %v after %d changes; want the read error, and none", err, p.changes)
		}
	})
}

func TestIsBlank(t *testing.T) {
	testmachine.Require(t, testmachine.LoopDevices)
	testmachine.Need(t, "losetup")
	const size = 8<<20 + 512 // its last block is incomplete
	for _, at := range []int64{0, 4<<20 - 1, 4 << 20, size - 1} {
		content := make([]byte, size)
		content[at] = 1
		if blank, err := isBlank(t.Context(), loopDevice(t, content), size); blank || err != nil {
			t.Errorf("data at byte %d: got %v, %v", at, blank, err)
		}
	}

	zeros := loopDevice(t, make([]byte, size))
	if blank, err := isBlank(t.Context(), zeros, size); !blank || err != nil {
		t.Errorf("only zeros: got %v, %v", blank, err)
	}
	if blank, err := isBlank(t.Context(), zeros, 2*size); blank || err == nil {
		t.Errorf("a short read: got %v, %v", blank, err)
	}
}

func loopDevice(t *testing.T, content []byte) string {
	t.Helper()
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("losetup", "--find", "--show", image).CombinedOutput()
	if err != nil {
		t.Fatalf("losetup: %v: %s", err, out)
	}
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() {
		if out, err := exec.Command("losetup", "--detach", device).CombinedOutput(); err != nil {
			t.Errorf("losetup: %v: %s", err, out)
		}
	})
	return device
}
