package control

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"time"

	"haven/cluster/api"
	"haven/internal/process"
)

// MaxProfileTime is the longest recording. The daemon keeps a recording in memory until it is complete.
const MaxProfileTime = 5 * time.Minute

// ProfileKinds are the profiles of a daemon. `go tool trace` reads a trace, and `go tool pprof` the others.
var ProfileKinds = []string{"cpu", "heap", "goroutine", "trace"}

func (s *Server) profile(w http.ResponseWriter, r *http.Request) {
	length, err := time.ParseDuration(r.FormValue("for"))
	if err != nil || length <= 0 || length > MaxProfileTime {
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("cannot record for %q: expected up to %v", r.FormValue("for"), MaxProfileTime))
		return
	}
	var b bytes.Buffer
	record := func(start func(io.Writer) error, stop func()) error {
		if err := start(&b); err != nil {
			return fmt.Errorf("%w: try again when that recording has ended", err)
		}
		defer stop()
		return process.Pause(r.Context(), length)
	}
	switch kind := r.PathValue("kind"); kind {
	case "cpu":
		err = record(pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		err = record(trace.Start, trace.Stop)
	case "heap":
		runtime.GC() // the profile is that of the last collection, which may be minutes ago
		fallthrough
	case "goroutine":
		err = pprof.Lookup(kind).WriteTo(&b, 0)
	default:
		err = &Error{Code: api.CodeNoSuch, Text: fmt.Sprintf("there is no profile %q", kind)}
	}
	if err != nil {
		s.respond(w, nil, err)
		return
	}
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(QueryTimeout))
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = b.WriteTo(w) // fails only if the client has gone
}

// Profile returns a profile of the daemon, of one of ProfileKinds. It records cpu and trace for length;
// the others are snapshots. A profile has names of functions and figures, and none of the daemon's data.
func (c *Client) Profile(ctx context.Context, kind string, length time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, length+QueryTimeout+ReadTimeout)
	defer cancel()
	response, err := c.do(ctx, http.MethodGet, "/v1/profiles/"+url.PathEscape(kind)+"?for="+url.QueryEscape(length.String()), nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, c.connectionError(ctx, fmt.Errorf("read the answer of havend at %s: %w", c.socket, err))
	}
	return b, nil
}
