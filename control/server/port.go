package server

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"haven/internal/process"
)

// Limits of a port, whose clients are unauthenticated.
const (
	listenRetryInterval = 30 * time.Second // between attempts to listen
	maxConnections      = 32
	responseTimeout     = 10 * time.Second
)

// Port serves a read-only handler on a configured TCP address. If it cannot listen, it reports
// that in Problem and retries every 30 s. It is safe for concurrent use.
type Port struct {
	name    string // for messages
	handler http.Handler
	log     *slog.Logger

	mu      sync.Mutex
	address string // as configured
	problem string
	retry   *time.Timer
	server  *http.Server
	bound   net.Addr
	closed  bool
}

// NewPort returns a port that does not listen yet. name is used in messages. Only requests that
// match pattern (see http.ServeMux) are served.
func NewPort(name, pattern string, h http.Handler, l *slog.Logger) *Port {
	mux := http.NewServeMux()
	mux.Handle(pattern, h)
	return &Port{name: name, handler: mux, log: l}
}

// Configure moves the port to address. An empty address stops listening.
func (l *Port) Configure(address string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || address == l.address {
		return
	}
	l.closeServer()
	l.address = address
	if address != "" {
		l.listen()
	}
}

// closeServer closes the server and cancels a pending retry.
func (l *Port) closeServer() {
	if l.retry != nil {
		l.retry.Stop()
	}
	if l.server != nil {
		l.server.Close()
	}
	l.server = nil
	l.retry = nil
	l.bound = nil
	l.problem = ""
}

func (l *Port) listen() {
	// Avoid a name lookup: it can hang, and the daemon's first heartbeat waits for Configure.
	address := strings.Replace(l.address, "localhost:", "127.0.0.1:", 1)
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		if l.problem == "" {
			l.log.Warn("cannot listen for "+l.name+"; retrying", "address", l.address,
				"every", listenRetryInterval, "error", err)
		}
		l.problem = fmt.Sprintf("cannot listen for %s: %v", l.name, err)
		var timer *time.Timer
		timer = time.AfterFunc(listenRetryInterval, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.retry == timer && !l.closed {
				l.listen()
			}
		})
		l.retry = timer
		return
	}
	if l.problem != "" {
		l.log.Info("now listening for "+l.name, "address", l.address)
	}
	l.problem = ""
	l.retry = nil
	l.bound = listener.Addr()

	server := &http.Server{
		Handler:           l.handler,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       5 * time.Second,
		WriteTimeout:      responseTimeout,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false) // so each request passes slowListener
	l.server = server
	go func() {
		_ = server.Serve(netutil.LimitListener(slowListener{process.RetryListener(listener)}, maxConnections))
	}() // ends with Close
}

// Problem returns why the port cannot listen, or "".
func (l *Port) Problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.problem
}

// Addr returns the listening address, or nil.
func (l *Port) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bound
}

// Close closes the port and its connections permanently.
func (l *Port) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closeServer()
	l.closed = true
}
