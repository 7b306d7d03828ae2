package control

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"
)

// Limits of a port, whose clients are unauthenticated.
const (
	reopening   = 30 * time.Second // between two tries to open an address
	connections = 32
	answering   = 10 * time.Second
)

// Port serves a read-only handler on a configured TCP address. If it cannot listen, it reports
// that in Trouble and retries every 30 s. It is safe for concurrent use.
type Port struct {
	name    string // for messages
	handler http.Handler
	log     *slog.Logger

	mu      sync.Mutex
	address string // as configured
	trouble string
	retry   *time.Timer
	server  *http.Server
	open    net.Addr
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
	l.shut()
	if l.address = address; address != "" {
		l.try()
	}
}

// shut closes the server and cancels a pending retry.
func (l *Port) shut() {
	if l.retry != nil {
		l.retry.Stop()
	}
	if l.server != nil {
		l.server.Close()
	}
	l.server, l.retry, l.open, l.trouble = nil, nil, nil, ""
}

func (l *Port) try() {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", l.address)
	if err != nil {
		if l.trouble == "" {
			l.log.Warn("the address for "+l.name+" cannot be opened; retrying", "address", l.address, "every", reopening, "error", err)
		}
		l.trouble = fmt.Sprintf("the address for %s cannot be opened: %v", l.name, err)
		var timer *time.Timer
		timer = time.AfterFunc(reopening, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.retry == timer && !l.closed {
				l.try()
			}
		})
		l.retry = timer
		return
	}
	if l.trouble != "" {
		l.log.Info("the address for "+l.name+" is open now", "address", l.address)
	}
	l.trouble, l.retry, l.open = "", nil, listener.Addr()
	server := &http.Server{
		Handler: l.handler, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 5 * time.Second, WriteTimeout: answering,
		IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10, ErrorLog: log.New(io.Discard, "", 0),
	}
	l.server = server
	go server.Serve(netutil.LimitListener(listener, connections)) // ends with Close
}

// Trouble returns why the port cannot listen, or "".
func (l *Port) Trouble() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.trouble
}

// Addr returns the listening address, or nil.
func (l *Port) Addr() net.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open
}

// Close closes the port and its connections for good.
func (l *Port) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shut()
	l.closed = true
}
