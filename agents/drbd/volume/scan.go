package volume

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
)

// Data need not have a signature, nor begin in the first block: an archive, plain dm-crypt, a raw database. So a
// disk is blank only once the command has read all of it, and found only zeros. That can take hours, so each
// request reads for a few seconds, and the command keeps the position.
const (
	// scanDuration is how long a node reads for one request.
	scanDuration = 3 * time.Second
	// scanChunk is the size of one read, in bytes.
	scanChunk = 4 << 20
)

// Scan is a search for data on a disk. Positions are in bytes.
type Scan struct {
	// Next is where it continues. All before that is zero.
	Next int64 `json:"next,omitempty"`
	End  int64 `json:"end"`
	// Found means that the block at Next has data.
	Found bool `json:"found,omitempty"`
}

// scanOf returns how far this run has searched a copy's disk.
func scanOf(s *situation, c *Copy) Scan {
	scan := s.scans[targetOf(c)]
	scan.End = c.Disk.Size
	if c.Disk.Metadata != noMetadata {
		scan.End = c.Disk.capacity()
		scan.Found = scan.Found && scan.Next < scan.End // another command may have just created the metadata
	}
	return scan
}

// protectData decides what must happen before the disks of these copies are overwritten: each is either confirmed,
// or known to be blank. ok means that they are.
func protectData(s *situation, copies ...*Copy) (d decision, ok bool) {
	var questions []Overwrite
	var unread []*Copy
	for _, c := range copies {
		if slices.Contains(s.confirmed, targetOf(c)) {
			continue
		}
		scan := scanOf(s, c)
		content := c.content()
		if content == "" && (c.Disk.Written || scan.Found) {
			content = fmt.Sprintf("unknown data; its size is %s", phrase.Size(c.Disk.Size))
		}
		if content != "" {
			questions = append(questions, s.unconfirmed(c, "is not blank ("+content+"): its data would be lost")...)
		} else if scan.Next < scan.End {
			unread = append(unread, c)
		}
	}
	if questions != nil {
		return decision{confirm: questions}, false
	}
	return decision{scan: unread}, unread == nil
}

// continueScans continues the search on the disks of these copies, at the same time.
func continueScans(ctx context.Context, c *Command, s *situation, copies []*Copy) error {
	replies := make([]Reply, len(copies))
	errs := make([]error, len(copies))
	var calls sync.WaitGroup
	for i, own := range copies {
		request := Request{Resource: c.Resource, Disk: own.Disk.Path, Scan: scanOf(s, own)}
		calls.Go(func() { replies[i], errs[i] = c.Call(ctx, own.Node, request) })
	}
	calls.Wait()
	if err := cmp.Or(errs...); err != nil {
		return err
	}

	for i, own := range copies {
		scan := replies[i].Scan
		s.scans[targetOf(own)] = scan
		if !scan.Found && scan.Next < scan.End {
			c.Progress(fmt.Sprintf("%s: checking that %s is blank: %s of %s; --overwrite %s skips this",
				own.Node, own.Disk.Path, phrase.Size(scan.Next), phrase.Size(scan.End), targetOf(own)))
		}
	}
	return nil
}

// scanDisk continues a scan on a block device of this machine.
func scanDisk(disk string, scan Scan) (Scan, error) {
	// Without O_DIRECT, the disk's zeros would push the services' files out of the page cache.
	f, err := openDisk(disk, os.O_RDONLY|unix.O_DIRECT)
	if err == nil {
		defer f.Close()
		scan, err = findData(f, scan)
	}
	if err != nil {
		return scan, fmt.Errorf("cannot check that %s is blank: %w", disk, err)
	}
	return scan, nil
}

// findData continues a scan until it finds data, reaches the end, or has taken scanDuration.
func findData(disk io.ReaderAt, scan Scan) (Scan, error) {
	// O_DIRECT needs an aligned buffer.
	buffer, err := unix.Mmap(-1, 0, scanChunk, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return scan, err
	}
	defer func() { _ = unix.Munmap(buffer) }() // it fails only for memory that is not mapped

	zeros := make([]byte, blockSize)
	deadline := time.Now().Add(scanDuration)
	for scan.Next < scan.End {
		chunk := buffer[:min(scanChunk, scan.End-scan.Next)]
		if _, err := disk.ReadAt(chunk, scan.Next); err != nil {
			return scan, fmt.Errorf("at byte %d: %w; see journalctl -k", scan.Next, err)
		}
		for block := range slices.Chunk(chunk, blockSize) {
			if !bytes.Equal(block, zeros[:len(block)]) {
				scan.Found = true
				return scan, nil
			}
			scan.Next += int64(len(block))
		}
		if time.Now().After(deadline) {
			break
		}
	}
	return scan, nil
}
