package volume

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// uncleanSuperblock returns the superblock of a Primary that has crashed, with the data generation 10.
func uncleanSuperblock() []byte {
	block := make([]byte, blockSize)
	binary.BigEndian.PutUint64(block[8:], 11)
	binary.BigEndian.PutUint32(block[60:], 0x8374026c)
	return block
}

func TestMetadataOnEnlargedDisk(t *testing.T) {
	const formerSize = 2<<20 + 512
	content := make([]byte, 4<<20)
	copy(content[2<<20-blockSize:], uncleanSuperblock())
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	var d Disk
	err = d.read(f, formerSize)
	if err != nil || d.Written || d.Metadata != usedMetadata || !slices.Equal(d.Generations, []uint64{10}) {
		t.Errorf("got %+v, %v", d, err)
	}
}

func TestGenerationsOfVersion9(t *testing.T) {
	var block [blockSize]byte
	binary.BigEndian.PutUint32(block[60:], 0x8374026d)
	const members, secondBitmap, secondDagtag, lastHistory = 16, 144, 152, 1384
	for offset, value := range map[int]uint64{currentOffset: 31, members: 6, secondBitmap: 20, secondDagtag: 8, lastHistory: 10} {
		binary.BigEndian.PutUint64(block[offset:], value)
	}
	if metadata, generations := parseSuperblock(block); metadata != usedMetadata || !slices.Equal(generations, []uint64{30, 20, 10}) {
		t.Errorf("got %q, %v", metadata, generations)
	}
}

func TestOnlyBlockDevicesAreOpened(t *testing.T) {
	if f, err := openDisk(os.DevNull, os.O_RDONLY); err == nil {
		f.Close()
		t.Errorf("%s was opened", os.DevNull)
	}
}

func FuzzParseSuperblock(f *testing.F) {
	f.Add(uncleanSuperblock())
	f.Fuzz(func(t *testing.T, data []byte) {
		var block [blockSize]byte
		copy(block[:], data)
		if metadata, generations := parseSuperblock(block); metadata != usedMetadata && generations != nil {
			t.Errorf("metadata %q has the generations %v", metadata, generations)
		}
	})
}
