package filesystem

import (
	"context"
	"encoding/binary"
	"fmt"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
)

// extState is what the superblock of an ext2, ext3 or ext4 says about its need for a check.
type extState int

const (
	extUnsure extState = iota // e2fsck decides
	extClean                  // cleanly unmounted, and without periodic checks: e2fsck -p would do nothing
	extErrors                 // the kernel has found errors
)

// superblockSize is both the size of the superblock and its offset on the device, in bytes.
const superblockSize = 1024

// readExtState reads the superblock. It runs a program, because the device may hang.
func (a *Agent) readExtState(ctx context.Context, c *agents.Call, x device) (extState, error) {
	dd, err := a.findProgram("dd")
	if err != nil {
		return extUnsure, nil
	}
	args := []string{"if=" + x.path, fmt.Sprintf("bs=%d", superblockSize), "skip=1", "count=1"}
	out, err := c.Runner.Run(ctx, process.Command{Path: dd, Args: args, SeparateStdout: true})
	if err != nil {
		return extUnsure, diag.Errorf("read the superblock of %s: %w", x.path, err)
	}
	return parseExtState([]byte(out.Stdout)), nil
}

// parseExtState interprets a superblock. Source: the kernel's Documentation/filesystems/ext4/super.rst.
func parseExtState(superblock []byte) extState {
	const (
		extMagic       = 0xEF53
		stateUnmounted = 0x1
		stateErrors    = 0x2
		needsRecovery  = 0x4
	)
	if len(superblock) != superblockSize {
		return extUnsure
	}
	order := binary.LittleEndian
	maxMountCount := int16(order.Uint16(superblock[0x36:]))
	magic := order.Uint16(superblock[0x38:])
	state := order.Uint16(superblock[0x3A:])
	checkInterval := order.Uint32(superblock[0x44:])
	incompatibleFeatures := order.Uint32(superblock[0x60:])

	unmounted := state == stateUnmounted && incompatibleFeatures&needsRecovery == 0
	periodicChecks := maxMountCount > 0 || checkInterval > 0
	switch {
	case magic != extMagic:
		return extUnsure
	case state&stateErrors != 0:
		return extErrors
	case unmounted && !periodicChecks:
		return extClean
	}
	return extUnsure
}
