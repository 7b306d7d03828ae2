package drbd

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"haven/agents"
	"haven/internal/diag"
)

const (
	// justCreated is the generation identifier of new metadata. DRBD fills such a copy from any peer, whatever their history.
	justCreated = "0000000000000004"
	// blankIdentifiers is an argument of drbdmeta set-gi: no bitmap, no history, and neither consistent, up to date nor
	// Primary. It has only the fields that DRBD 8.4 and 9 have in common.
	blankIdentifiers = justCreated + ":0:0:0:0:0:0"
)

// IsBlank reports whether all disks of a resource are attached, and hold no generation of data. In doubt it returns false.
func (k *Kernel) IsBlank(ctx context.Context, s *Status) bool {
	if !s.Configured || slices.ContainsFunc(s.Volumes, func(d Disk) bool { return d.State != Inconsistent }) {
		return false
	}
	out, err := k.run(ctx, true, "drbdadm", "get-gi", s.Resource)
	volumes := strings.Fields(out.Stdout)
	isUsed := func(identifiers string) bool { return !strings.HasPrefix(identifiers, justCreated+":") }
	return err == nil && len(volumes) > 0 && !slices.ContainsFunc(volumes, isUsed)
}

// Discard makes the copy of a Secondary blank, and leaves it up and disconnected. The caller must hold the resource's lock.
//
// Unlike create-md, set-gi keeps the layout of the metadata, and writes a single block. So a power cut leaves each volume
// either as it was, or blank.
func (k *Kernel) Discard(ctx context.Context, s *Status) error {
	if s.Primary() {
		return diag.Errorf("%s is Primary on this node, so its data is in use and is not discarded", s.Resource)
	}
	metadata, err := k.locateMetadata(ctx, s.Resource)
	if err != nil {
		return err
	}
	if _, err := k.run(ctx, false, "drbdadm", "down", s.Resource); err != nil {
		return err
	}
	for _, location := range metadata {
		arguments := slices.Concat([]string{"--force"}, location, []string{"set-gi", blankIdentifiers})
		if _, err := k.run(ctx, false, "drbdmeta", arguments...); err != nil {
			return err
		}
	}
	return k.UpUnconnected(ctx, s.Resource)
}

// locateMetadata returns, for each volume, the arguments with which drbdmeta finds its generation identifiers.
func (k *Kernel) locateMetadata(ctx context.Context, resource string) (all [][]string, err error) {
	out, err := k.run(ctx, true, "drbdadm", "--dry-run", "get-gi", resource)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(out.Stdout) {
		words := strings.Fields(line)
		if len(words) > 2 && strings.HasSuffix(words[0], "drbdmeta") && words[len(words)-1] == "get-gi" {
			all = append(all, words[1:len(words)-1])
		}
	}
	if len(all) == 0 {
		return nil, diag.Errorf("drbdadm --dry-run get-gi names no metadata for %s; use haven drbd resync", resource)
	}
	return all, nil
}

// discardRestored discards a copy if the cluster asks for that. It belongs to Standby, which no promotion can overlap.
func (k *Kernel) discardRestored(ctx context.Context, c *agents.Call, resource string) error {
	return k.whileLocked(ctx, resource, func(s *Status) error {
		if s.hasLostDisk() || k.IsBlank(ctx, s) || c.Permit.Connection() != agents.ConnectionAfterDiscard {
			return nil
		}
		if err := k.Discard(ctx, s); err != nil {
			return diag.Errorf("discard the restored replica of %s: %w", diag.Own(resource), err)
		}
		c.Log.Info("discarded this node's replica, which was restored from a backup, for a full resync", "resource", resource)
		return nil
	})
}

// hasNoCopy reports whether this node is in a group without being one of DRBD's hosts. In doubt it returns false.
func (k *Kernel) hasNoCopy(ctx context.Context, c *agents.Call) bool {
	if _, err := k.Conf(ctx); err != nil {
		return errors.Is(err, os.ErrNotExist) || errors.Is(err, errNoPrograms)
	}
	own, err := k.Resources(ctx)
	return err == nil && !slices.ContainsFunc(own, func(name string) bool { return covers(c.Resource, name) })
}

// isBlank returns agents.CopyState.Blank. It costs programs, so it looks only while the cluster waits for the answer.
func (k *Kernel) isBlank(ctx context.Context, c *agents.Call, all []Status) bool {
	connection := c.Permit.Connection()
	switch {
	case !isMismatch(connection):
		return false
	case !slices.ContainsFunc(all, func(s Status) bool { return s.Configured }):
		return connection == agents.ConnectionAfterDiscard && k.hasNoCopy(ctx, c)
	}
	return !slices.ContainsFunc(all, func(s Status) bool { return !k.IsBlank(ctx, &s) })
}
