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

// BoundLogs truncates each file that paths returns whenever it exceeds LogLimit, until the context ends. It looks once
// a second, and far more often while a file keeps filling. If dirs has the directories of the files, BoundLogs waits
// for a write in those directories instead; see filewatch.Ticks. The writers must append. BoundLogs blocks if a file
// system hangs.
//
// A pipe would be an exact bound, but it breaks when the daemon ends, and services outlive the daemon.
func BoundLogs(ctx context.Context, paths func() []string, dirs ...string) {
	written := filewatch.Ticks(ctx, filewatch.Writes, dirs...)
	wait := time.Second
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
		for _, path := range paths() {
			if info, err := os.Stat(path); err != nil || info.Size() <= LogLimit {
				continue
			}
			if f, err := safefile.Open(path, os.O_WRONLY, 0); err == nil {
				if err := f.Truncate(0); err == nil {
					wait = 10 * time.Millisecond
				}
				f.Close()
			}
		}
	}
}
