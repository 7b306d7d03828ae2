package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
)

const (
	eventsPort = 8001
	pagesPort  = 8002
)

// backend is the application behind nginx. It runs in this program, on the network of the client's host.
type backend struct {
	host   *nspawn.Host
	events *http.Server // for the open connection; no incident affects this server
	pages  *http.Server // for the locations that an incident has nginx pass on
	delay  atomic.Int64 // of a page, in nanoseconds
}

func startBackend(ctx context.Context, host *nspawn.Host) (_ *backend, err error) {
	b := &backend{host: host}
	b.events, err = b.serve(ctx, eventsPort, sendEvents)
	if err != nil {
		return nil, err
	}
	return b, b.servePages(ctx)
}

func (b *backend) servePages(ctx context.Context) (err error) {
	b.pages, err = b.serve(ctx, pagesPort, func(w http.ResponseWriter, r *http.Request) {
		if process.Pause(r.Context(), time.Duration(b.delay.Load())) == nil {
			_, _ = io.WriteString(w, "page\n")
		}
	})
	return err
}

func (b *backend) serve(ctx context.Context, port int, handler http.HandlerFunc) (*http.Server, error) {
	listener, err := b.host.Listen(ctx, fmt.Sprintf(":%d", port))
	if err != nil {
		return nil, fmt.Errorf("start the backend: %w", err)
	}
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	return server, nil
}

// sendEvents answers with one line at every tick, until the connection ends.
func sendEvents(w http.ResponseWriter, r *http.Request) {
	for process.Pause(r.Context(), tick) == nil {
		_, _ = io.WriteString(w, "event\n")
		if http.NewResponseController(w).Flush() != nil {
			return
		}
	}
}

func (b *backend) close() {
	b.events.Close()
	if b.pages != nil {
		b.pages.Close()
	}
}
