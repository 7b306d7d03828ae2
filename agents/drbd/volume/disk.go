package volume

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
)

const (
	// blockSize is the size of DRBD's superblock, and the unit of its bitmap.
	blockSize = 4096
	// edgeSize is how much of each end of a disk is checked for read errors, and always zeroed.
	edgeSize = 1 << 20
	// zeroTimeout bounds the time for zeroing the rest of a disk.
	zeroTimeout = 10 * time.Second
)

// superblockOffset returns where internal metadata has its superblock: in the last whole block.
func superblockOffset(diskSize int64) int64 { return diskSize/blockSize*blockSize - blockSize }

// openDisk opens a block device. With os.O_EXCL the kernel refuses one that is mounted, or part of another device.
func openDisk(path string, flag int) (*os.File, error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, errors.New("no such device")
	}
	if err != nil {
		return nil, err
	}
	if info.Mode().Type() != os.ModeDevice { // merely opening a watchdog would arm the watchdog
		return nil, errors.New("it is not a block device")
	}
	f, err := os.OpenFile(path, flag, 0)
	if errors.Is(err, unix.EBUSY) {
		return nil, fmt.Errorf("it is in use: see lsblk %s", phrase.Shell(path))
	}
	return f, err
}

// read fills in what the disk's ends show. formerSize is the size at which DRBD last saw the disk, or 0: the metadata
// stays at the former end of an enlarged disk until DRBD moves the metadata.
func (d *Disk) read(f *os.File, formerSize int64) (err error) {
	d.Size, err = f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if d.Size < edgeSize {
		return errors.New("it is smaller than 1 MiB")
	}
	// DRBD's writes bypass the page cache of its backing device.
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return err
	}

	// To wipefs, a disk that cannot be read looks blank.
	edge := make([]byte, edgeSize)
	for _, offset := range []int64{d.Size - edgeSize, 0} {
		if _, err := f.ReadAt(edge, offset); err != nil {
			return err
		}
	}
	block := edge[:blockSize]
	const xfsInProgress = 126 // offset of sb_inprogress; see xfs_db(8)
	d.Written = bytes.Count(block, []byte{0}) < len(block)
	d.PartialXFS = bytes.HasPrefix(block, []byte("XFSB")) && block[xfsInProgress] != 0

	for _, size := range []int64{d.Size, formerSize} {
		if d.Metadata != noMetadata || size < edgeSize || size > d.Size {
			break
		}
		if _, err := f.ReadAt(block, superblockOffset(size)); err != nil {
			return err
		}
		d.Metadata, d.Generations = parseSuperblock([blockSize]byte(block))
	}
	return nil
}

// parseSuperblock reads DRBD's superblock. wipefs cannot replace this function, because wipefs overlooks the metadata
// of a node that has crashed.
func parseSuperblock(block [blockSize]byte) (Metadata, []uint64) {
	const (
		magicOffset   = 60
		magic8        = 0x8374026b
		magic8Unclean = 0x8374026c
		magic9        = 0x8374026d
		justCreated   = 4
	)
	uuid := func(offset int) uint64 {
		return binary.BigEndian.Uint64(block[offset:]) &^ 1 // the lowest bit is the role
	}
	magic := binary.BigEndian.Uint32(block[magicOffset:])
	switch {
	case magic != magic8 && magic != magic8Unclean && magic != magic9:
		return noMetadata, nil
	case uuid(currentOffset) == justCreated:
		return freshMetadata, nil
	}
	var generations []uint64
	for _, offset := range generationOffsets(magic == magic9) {
		if uuid(offset) > justCreated {
			generations = append(generations, uuid(offset))
		}
	}
	return usedMetadata, generations
}

// currentOffset is where a superblock has the current data generation.
const currentOffset = 8

// generationOffsets returns where a superblock has the current data generation, those of its bitmaps, and earlier ones.
func generationOffsets(isVersion9 bool) []int {
	if !isVersion9 {
		return []int{currentOffset, 16, 24, 32}
	}
	const slots, peersOffset, peerSize = 32, 112, 32
	const historyOffset = peersOffset + slots*peerSize
	offsets := []int{currentOffset}
	for i := range slots {
		offsets = append(offsets, peersOffset+i*peerSize, historyOffset+i*8)
	}
	return offsets
}

// zeroEdges overwrites both ends of a disk.
func zeroEdges(f *os.File, size int64) error {
	for _, offset := range []int64{size - edgeSize, 0} {
		if _, err := f.WriteAt(make([]byte, edgeSize), offset); err != nil {
			return err
		}
	}
	return f.Sync()
}

// zeroQuickly zeroes as much of a disk as the device can by itself within zeroTimeout. Without an initial sync,
// leftovers in unused blocks differ between the nodes. The differences are harmless, but drbdadm verify reports them.
// Writing all zeros would take as long as the sync.
func zeroQuickly(f *os.File, size int64) {
	const chunk = 256 << 20
	deadline := time.Now().Add(zeroTimeout)
	for offset := int64(0); offset < size && time.Now().Before(deadline); offset += chunk {
		err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, chunk)
		if err != nil {
			return
		}
	}
}
