package volume

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"haven/internal/phrase"
)

// maxSmallDisk is the size in bytes up to which a disk can be read within seconds.
const maxSmallDisk = 1 << 30

// protectData decides what must happen before the disks of these copies are overwritten. ok means that the disks may be
// overwritten now.
//
// Data need not have a signature, nor begin in the first block: an archive, plain dm-crypt, a raw database. Samples
// would miss such data, and reading a whole disk takes hours. So the operator confirms every disk. The only exception
// is for scripts, which cannot be asked: a small disk needs no confirmation if every byte is zero.
func protectData(s *situation, copies ...*Copy) (d decision, ok bool) {
	var unread *Copy
	for _, c := range copies {
		target := targetOf(c)
		size := phrase.Size(c.Disk.Size)
		isBlank, wasRead := s.blank[target]
		var reason string
		switch {
		case slices.Contains(s.confirmed, target):
		case c.content() != "":
			reason = "is not blank (" + c.content() + "): its data would be lost"
		case c.Disk.Written, wasRead && !isBlank:
			reason = "is not blank (unknown data; its size is " + size + "): its data would be lost"
		case !s.unattended, c.Disk.Size > maxSmallDisk:
			reason = "has no known signature (its size is " + size + "): any data on it would be lost"
		case !wasRead:
			unread = c
		}
		if reason != "" {
			d.confirm = append(d.confirm, s.unconfirmed(c, reason)...)
		}
	}
	if unread != nil {
		return decision{checkBlank: unread}, false
	}
	return d, d.confirm == nil
}

// checkBlank has a node read its small disk, and records the result.
func (c *Command) checkBlank(ctx context.Context, s *situation, own *Copy) error {
	size := own.Disk.Size
	if own.Disk.Metadata != noMetadata {
		size = own.Disk.capacity()
	}
	c.Progress(own.Node + ": checking that " + own.Disk.Path + " is blank")
	reply, err := c.Call(ctx, own.Node, Request{Resource: c.Resource, Disk: own.Disk.Path, CheckBlank: size})
	if err != nil {
		return fmt.Errorf("%w; if the disk's data is not needed, add: --overwrite %s", err, targetOf(own))
	}
	s.blank[targetOf(own)] = reply.Blank
	return nil
}

// isBlank reports whether the first size bytes of a block device are all zero.
func isBlank(ctx context.Context, disk string, size int64) (bool, error) {
	// The page cache may be stale, because DRBD's writes bypass it.
	f, err := openDisk(disk, os.O_RDONLY|unix.O_DIRECT)
	if err != nil {
		return false, err
	}
	defer f.Close()

	// O_DIRECT needs an aligned buffer.
	const chunkSize = 4 << 20
	buffer, err := unix.Mmap(-1, 0, chunkSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return false, err
	}
	defer func() { _ = unix.Munmap(buffer) }() // Munmap fails only for memory that is not mapped

	zeros := make([]byte, chunkSize)
	for left := size; left > 0; left -= chunkSize {
		chunk := buffer[:min(chunkSize, left)]
		_, err := io.ReadFull(f, chunk)
		if err != nil || ctx.Err() != nil {
			return false, errors.Join(err, context.Cause(ctx))
		}
		if !bytes.Equal(chunk, zeros[:len(chunk)]) {
			return false, nil
		}
	}
	return true, nil
}
