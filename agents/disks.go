package agents

import "context"

// DiskUser is an agent whose resource keeps its data on disks. Haven watches these disks on all nodes of the group, and
// fails the group over if the owner's disk hangs while a standby's disk answers. Only storage and databases are asked.
type DiskUser interface {
	// Disks returns the block devices, files or directories that hold the resource's data on this node, whether or not
	// the resource runs on this node. The paths need not exist. After an error, the previous answer stays in use.
	//
	// Disks is called every few seconds, even during an operation, but never twice at once. So it must change nothing,
	// and should not start a program each time.
	Disks(ctx context.Context, c *Call) (paths []string, err error)
}
