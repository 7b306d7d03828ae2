package server

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// handleStreams adds the routes that follow the status and the journal.
func (s *Server) handleStreams(mux *http.ServeMux, encode encoder) {
	mux.HandleFunc("GET /v1/status/watch", func(w http.ResponseWriter, r *http.Request) { s.watchStatus(w, r, encode) })
	mux.HandleFunc("GET /v1/events", func(w http.ResponseWriter, r *http.Request) { s.serveEvents(w, r, encode) })
}

// watchStatus sends the current Report, and a new one after each change. A slow reader skips to the newest.
func (s *Server) watchStatus(w http.ResponseWriter, r *http.Request, encode encoder) {
	out := s.stream(w)
	for {
		changed := s.daemon.Changed()
		b, err := encode(r.Context(), func() (any, error) { return s.Report(), nil })
		if err != nil {
			return
		}
		if !out.send("status", 0, b) {
			return
		}
		if !out.wait(r.Context(), changed) {
			return
		}
	}
}

// serveEvents streams the journal, starting after ?after=SEQ
// or the Last-Event-ID of a reconnecting browser.
func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request, encode encoder) {
	text := r.FormValue("after")
	if text == "" {
		text = r.Header.Get("Last-Event-ID")
	}
	var after uint64
	if text != "" {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("invalid after %q: expected a record number", text))
			return
		}
		after = n
	}
	sub := s.journal.Subscribe(after)
	out := s.stream(w)
	for {
		record, ok, changed := sub.poll()
		if !ok {
			if !out.wait(r.Context(), changed) {
				return
			}
			continue
		}
		b, err := encode(r.Context(), func() (any, error) { return record, nil })
		if err != nil {
			return
		}
		if !out.send("notice", record.Seq, b) {
			return
		}
	}
}

// stream writes server-sent events. Each write has a deadline, so a stalled reader is disconnected
// and blocks only its own goroutine.
type stream struct {
	w          http.ResponseWriter
	controller *http.ResponseController
	closing    <-chan struct{}
}

func (s *Server) stream(w http.ResponseWriter) *stream {
	out := &stream{w: w, controller: http.NewResponseController(w), closing: s.closing}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	out.write([]byte(": haven\n\n"))
	return out
}

func (s *stream) send(event string, id uint64, b []byte) bool {
	text := "event: " + event + "\n"
	if id != 0 {
		text += "id: " + strconv.FormatUint(id, 10) + "\n"
	}
	return s.write([]byte(text + "data: " + string(b) + "\n\n"))
}

// wait sends keepalives until news is ready. It returns false if the stream has ended.
func (s *stream) wait(ctx context.Context, changed <-chan struct{}) bool {
	keepalive := time.NewTicker(wire.KeepaliveInterval)
	defer keepalive.Stop()
	for {
		select {
		case <-changed:
			return true
		case <-keepalive.C:
			if !s.write([]byte(": alive\n\n")) {
				return false
			}
		case <-ctx.Done():
			return false
		case <-s.closing:
			return false
		}
	}
}

func (s *stream) write(b []byte) bool {
	s.controller.SetWriteDeadline(time.Now().Add(wire.WriteTimeout))
	if _, err := s.w.Write(b); err != nil {
		return false
	}
	return s.controller.Flush() == nil
}
