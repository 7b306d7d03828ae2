package process

import (
	"context"
	"os"
	"time"

	"haven/internal/safefile"
)

// LogLimit is the size in bytes above which a service's log is emptied.
const LogLimit = 4 << 20

// BoundLogs empties each of the files that paths names whenever it is above LogLimit, until the context
// ends. It looks once a second, and far more often for as long as a file keeps filling. The writers
// must append. It hangs if a file's file system does.
//
// A pipe would be an exact bound, but it breaks when the daemon ends, and services outlive the daemon.
func BoundLogs(ctx context.Context, paths func() []string) {
	for wait := time.Second; Tick(ctx, wait) == nil; {
		wait = min(2*wait, time.Second)
		for _, path := range paths() {
			if info, err := os.Stat(path); err != nil || info.Size() <= LogLimit {
				continue
			}
			if f, err := safefile.Open(path, os.O_WRONLY, 0); err == nil {
				if f.Truncate(0) == nil {
					wait = 10 * time.Millisecond
				}
				f.Close()
			}
		}
	}
}
