package process

import (
	"context"
	"os"
	"time"

	"haven/internal/filewatch"
	"haven/internal/safefile"
)

// LogLimit is the size in bytes above which a service's log is emptied.
const LogLimit = 4 << 20

// LogInterval is how often a log is checked while a program may be flooding it.
const LogInterval = 10 * time.Millisecond

// BoundLogs truncates each file that paths returns whenever it exceeds LogLimit, until the context ends. It looks once
// a second, and far more often after a file has begun to fill, or while one fills quickly. If dirs has the directories of
// the files, BoundLogs waits for a write in those directories instead; see filewatch.Ticks. The writers must append.
// BoundLogs blocks if a file system hangs.
//
// A pipe would be an exact bound, but it breaks when the daemon ends, and services outlive the daemon.
func BoundLogs(ctx context.Context, paths func() []string, dirs ...string) {
	written := filewatch.Ticks(ctx, filewatch.Writes, dirs...)
	wait := time.Second
	var before map[string]int64
	for {
		var soon <-chan time.Time
		if wait < time.Second {
			soon = time.After(wait)
		}
		select {
		case <-written:
		case <-soon:
		case <-ctx.Done():
			return
		}
		wait = min(2*wait, time.Second)
		sizes := map[string]int64{}
		for _, path := range paths() {
			info, err := os.Stat(path)
			if err != nil {
				continue
			}
			sizes[path] = info.Size()
			if mayBeFlooded(before[path], info.Size()) {
				wait = LogInterval
			}
			if info.Size() > LogLimit && emptyLog(path) {
				sizes[path] = 0
			}
		}
		before = sizes
	}
}

// mayBeFlooded judges a log by its sizes at two looks. The first bytes of a log say nothing about its rate yet.
func mayBeFlooded(before, now int64) bool {
	return before == 0 && now > 0 || now-before > LogLimit/16
}

// emptyLog truncates a file, and reports whether that has worked.
func emptyLog(path string) bool {
	f, err := safefile.Open(path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	return f.Truncate(0) == nil
}
