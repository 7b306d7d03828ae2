package control

import (
	"context"
	"net/url"
	"time"

	"haven/control/internal/wire"
)

// MaxProfileTime is the longest recording. The daemon keeps a recording in memory until it is complete.
const MaxProfileTime = 5 * time.Minute

// ProfileKinds are the profiles of a daemon. `go tool trace` reads a trace, and `go tool pprof` the others.
var ProfileKinds = []string{"cpu", "heap", "goroutine", "trace"}

// Profile returns a profile of the daemon, of one of ProfileKinds. It records cpu and trace for length;
// the others are snapshots. A profile has names of functions and figures, and none of the daemon's data.
func (c *Client) Profile(ctx context.Context, kind string, length time.Duration) ([]byte, error) {
	return c.download(ctx, length+wire.QueryTimeout, "/v1/profiles/"+url.PathEscape(kind)+"?for="+url.QueryEscape(length.String()))
}
