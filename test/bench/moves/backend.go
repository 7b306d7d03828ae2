package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"golang.org/x/net/websocket"

	"haven/internal/process"
	"haven/test/lab/nspawn"
)

const (
	workTime = 200 * time.Millisecond // of a request

	// A download takes 3 s.
	chunkSize     = 64 << 10
	chunkCount    = 100
	chunkInterval = 30 * time.Millisecond
)

// startBackend starts the application behind the proxies. It runs in this program, on the network of a host.
func startBackend(ctx context.Context, host *nspawn.Host) (*http.Server, error) {
	listener, err := host.Listen(ctx, ":"+backendPort)
	if err != nil {
		return nil, fmt.Errorf("start the backend: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/work", serveWork)
	mux.HandleFunc("/download", serveDownload)
	mux.HandleFunc("/endless", serveEndless)
	mux.Handle("/echo", websocket.Handler(func(c *websocket.Conn) { _, _ = io.Copy(c, c) }))
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }()
	return server, nil
}

const workAnswer = "done\n"

func serveWork(w http.ResponseWriter, r *http.Request) {
	if process.Pause(r.Context(), workTime) == nil {
		_, _ = io.WriteString(w, workAnswer)
	}
}

func serveDownload(w http.ResponseWriter, r *http.Request) {
	chunk := make([]byte, chunkSize)
	for range chunkCount {
		if _, err := w.Write(chunk); err != nil || process.Pause(r.Context(), chunkInterval) != nil {
			return
		}
	}
}

func serveEndless(w http.ResponseWriter, _ *http.Request) {
	chunk := make([]byte, chunkSize)
	for {
		if _, err := w.Write(chunk); err != nil {
			return
		}
	}
}
