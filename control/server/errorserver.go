package server

import (
	"io"
	"net/http"
	"sync/atomic"

	"haven/cluster/api"
	"haven/control/internal/wire"
	"haven/internal/diag"
)

// ErrorServer answers every request on a daemon's socket with one error, while the daemon cannot start up.
type ErrorServer struct {
	reason  atomic.Pointer[diag.Message]
	server  *http.Server
	readers io.Closer
}

// ServeError listens at a socket, as Listen does, and answers until Close.
func ServeError(path string, code api.Code, reason diag.Message) (*ErrorServer, error) {
	l, err := Listen(path)
	if err != nil {
		return nil, err
	}
	e := new(ErrorServer)
	e.Set(reason)
	e.server = &http.Server{ReadHeaderTimeout: wire.ReadTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusServiceUnavailable, code, e.reason.Load().String())
	})}
	e.readers = serveReaders(l, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusServiceUnavailable, code, Redact(*e.reason.Load()).String())
	}))
	go func() { _ = e.server.Serve(l) }() // ends with Close
	return e, nil
}

// Set replaces the error.
func (e *ErrorServer) Set(reason diag.Message) { e.reason.Store(&reason) }

// Close releases the socket.
func (e *ErrorServer) Close() error {
	defer e.readers.Close()
	return e.server.Close()
}
