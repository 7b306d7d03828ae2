package control

import (
	"net/http"
	"sync/atomic"
)

// Refusal answers every request on a daemon's socket with one error, while the daemon cannot start up.
type Refusal struct {
	why    atomic.Pointer[Error]
	server *http.Server
}

// Refuse listens at a socket, as Listen does, and answers until Close.
func Refuse(path string, why Error) (*Refusal, error) {
	l, err := Listen(path)
	if err != nil {
		return nil, err
	}
	r := new(Refusal)
	r.Set(why)
	r.server = &http.Server{ReadHeaderTimeout: readTime, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		e := r.why.Load()
		refuse(w, http.StatusServiceUnavailable, e.Code, e.Text)
	})}
	go func() { _ = r.server.Serve(l) }() // ends with Close
	return r, nil
}

// Set replaces the error.
func (r *Refusal) Set(why Error) { r.why.Store(&why) }

// Close releases the socket.
func (r *Refusal) Close() error { return r.server.Close() }
