package server

import (
	"io"
	"net/http"
	"sync/atomic"

	"haven/control"
	"haven/control/internal/wire"
)

// ErrorServer answers every request on a daemon's socket with one error, while the daemon cannot start up.
type ErrorServer struct {
	err     atomic.Pointer[control.Error]
	server  *http.Server
	readers io.Closer
}

// ServeError listens at a socket, as Listen does, and answers until Close.
func ServeError(path string, response control.Error) (*ErrorServer, error) {
	l, err := Listen(path)
	if err != nil {
		return nil, err
	}
	e := new(ErrorServer)
	e.Set(response)
	e.server = &http.Server{ReadHeaderTimeout: wire.ReadTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		e := e.err.Load()
		writeError(w, http.StatusServiceUnavailable, e.Code, e.Text)
	})}
	e.readers = serveReaders(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		e := Redact(*e.err.Load())
		writeError(w, http.StatusServiceUnavailable, e.Code, e.Text)
	}))
	go func() { _ = e.server.Serve(l) }() // ends with Close
	return e, nil
}

// Set replaces the error.
func (e *ErrorServer) Set(err control.Error) { e.err.Store(&err) }

// Close releases the socket.
func (e *ErrorServer) Close() error {
	defer e.readers.Close()
	return e.server.Close()
}
