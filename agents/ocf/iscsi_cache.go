package ocf

import (
	"context"
	"errors"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/problem"
)

// By default tgt acknowledges writes that are only in the page cache, and a failover loses them without an error. So
// Haven starts such a disk with flags that avoid the cache.

// tgtFlags is the parameter with the flags that tgt opens a disk with.
const tgtFlags = "tgt_bsoflags"

// lacksTgtFlags reports whether a resource is a disk that tgt would write through the page cache.
func lacksTgtFlags(r *config.Resource) bool {
	if r.Agent != logicalUnit || !usesTgt(r) {
		return false
	}
	store := paramValue(r, "tgt_bstype")
	return (store == "" || store == "rdwr") && paramValue(r, tgtFlags) == ""
}

// uncachedTgtFlags returns the flags for the disk at path. "sync" is slower than "direct", but also works on file
// systems without direct I/O, and on disks whose sectors are larger than those that tgt offers.
func uncachedTgtFlags(ctx context.Context, path string) string {
	_, err := blocking.Call(ctx, func(context.Context) (int, error) { return readSectorDirectly(path) })
	if errors.Is(err, unix.EINVAL) {
		return "sync"
	}
	return "direct" // the agent reports any other error
}

// readSectorDirectly reads the smallest unit that an initiator may ask for, past the page cache.
func readSectorDirectly(path string) (int, error) {
	const sector = 512
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT|unix.O_NONBLOCK, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, sector, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return 0, err
	}
	defer func() { _ = unix.Munmap(aligned) }() // fails only for memory that was not mapped
	return f.ReadAt(aligned, sector)
}

// cachedDisk reports a disk that is running without the flags, because Pacemaker or an earlier Haven has started it.
func (a *Agent) cachedDisk(ctx context.Context, c *agents.Call) []problem.Problem {
	tgtadm := process.Find("tgtadm")
	if !lacksTgtFlags(&c.Resource) || tgtadm == "" || a.tree.Runner == nil {
		return nil
	}
	ctx, cancel := withQueryTimeout(ctx)
	defer cancel()
	show := process.Command{Path: tgtadm, Args: []string{"--lld", "iscsi", "--op", "show", "--mode", "target"}, SeparateStdout: true}
	out, _ := a.tree.Runner.Run(ctx, show) // tgt does not run on a standby
	if !showsDiskWithoutFlags(out.Stdout, paramValue(&c.Resource, "path")) {
		return nil
	}
	return []problem.Problem{{
		Code:     agents.FailoverRisk,
		Part:     "cache",
		Headline: "tgt was started with its write cache",
		Impact:   "tgt acknowledges writes that are only in memory, and a failover loses them",
		Fix:      phrase.Shell("haven", "resource", "restart", c.Group),
	}}
}

// showsDiskWithoutFlags searches tgtadm's list of targets, in which the flags of a disk follow its path.
func showsDiskWithoutFlags(targets, path string) bool {
	previous := ""
	for line := range strings.Lines(targets) {
		line = strings.TrimSpace(line)
		if previous == "Backing store path: "+path && line == "Backing store flags:" {
			return true
		}
		previous = line
	}
	return false
}
