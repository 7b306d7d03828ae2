package server

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/internal/wire"
	"haven/internal/process"
)

func (s *Server) serveProfile(w http.ResponseWriter, r *http.Request) {
	length, err := time.ParseDuration(r.FormValue("for"))
	if err != nil || length <= 0 || length > control.MaxProfileTime {
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("invalid duration %q: expected at most %v",
			r.FormValue("for"), control.MaxProfileTime))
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
		err = pprof.WriteHeapProfile(&b)
		// Writing the profile takes megabytes. A garbage collection meanwhile would leave that memory in the metric of
		// the live heap.
		runtime.GC()
	case "goroutine":
		err = pprof.Lookup(kind).WriteTo(&b, 0)
	default:
		err = &control.Error{Code: api.CodeNoSuch, Text: fmt.Sprintf("unknown profile %q", kind)}
	}
	if err != nil {
		s.respond(w, nil, err)
		return
	}
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wire.QueryTimeout))
	w.Header().Set("Content-Type", "application/octet-stream")
	_, _ = b.WriteTo(w) // fails only if the client has gone
}
