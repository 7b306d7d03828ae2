package volume

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents/drbd"
	testmachine "haven/test/machine"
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

func TestLargeDiskIsReadOnceWithProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 16 << 30 // it takes longer than stallTimeout
		p := newFakePair(blankPair())
		for _, c := range p.copies {
			c.Disk.Size = size
		}
		var printed strings.Builder
		command := p.command("n1:/dev/a")
		command.Progress = func(text string) { fmt.Fprintln(&printed, text) }
		if _, err := command.Run(t.Context(), createExt4()); err != nil || p.scanned != size {
			t.Errorf("got %v after reading %d bytes; want only n2's disk read", err, p.scanned)
		}
		if !strings.Contains(printed.String(), "--overwrite n2:/dev/a skips this") {
			t.Errorf("the command has printed:\n%s", &printed)
		}
	})
}

func TestMetadataOfAnotherCommandIsNoData(t *testing.T) {
	c := servingPair()[0]
	c.Disk = blankDisk()
	c.Disk.Metadata = freshMetadata
	s := &situation{scans: map[string]Scan{targetOf(c): {Next: c.Disk.capacity(), Found: true}}}
	if d, ok := protectData(s, c); !ok {
		t.Errorf("got %+v", d)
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

// slowZeros is an endless blank disk that takes longer than a request for each read.
type slowZeros struct{}

func (slowZeros) ReadAt(b []byte, _ int64) (int, error) {
	time.Sleep(2 * scanDuration) // on synctest's clock
	clear(b)
	return len(b), nil
}

func TestScanReturnsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := findData(slowZeros{}, Scan{End: 1 << 50})
		if want := (Scan{Next: scanChunk, End: 1 << 50}); got != want || err != nil {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	})
}

func TestScanFailsOnAShortRead(t *testing.T) {
	if got, err := findData(bytes.NewReader(make([]byte, blockSize)), Scan{End: 2 * blockSize}); err == nil {
		t.Errorf("got %+v", got)
	}
}

func TestScanOfABlockDevice(t *testing.T) {
	testmachine.Require(t, testmachine.LoopDevices)
	testmachine.Need(t, "losetup")
	const size = 2*scanChunk + 512 // its last block is incomplete
	for _, at := range []int64{-1, 0, scanChunk - 1, scanChunk, size - 1} {
		t.Run(fmt.Sprint("data at ", at), func(t *testing.T) {
			content := make([]byte, size)
			want := Scan{Next: size, End: size}
			if at >= 0 {
				content[at] = 1
				want = Scan{Next: at / blockSize * blockSize, End: size, Found: true}
			}
			got, err := scanDisk(loopDevice(t, content), Scan{End: size})
			if got != want || err != nil {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		})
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
