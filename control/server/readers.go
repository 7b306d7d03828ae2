package server

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"haven/cluster/api"
	"haven/control/internal/wire"
	"haven/internal/process"
)

// Limits on the load that unprivileged readers can cause.
const (
	maxReaderConnections = 64
	maxUserConnections   = 16                   // so that one user cannot lock the others out
	acceptInterval       = 5 * time.Millisecond // between two connections; each has one request
	throttleFactor       = 10                   // responses take at most a tenth of the time
	throttleBurst        = time.Second          // how much idle time can be saved up
	maxThrottleDelay     = 5 * time.Second      // a response is also slow if the machine has stalled
	whatIfInterval       = time.Second          // between two requests to the coordinator
)

// PublicAPI returns a handler for the status page's port. It serves the queries below /v1, redacted.
func (s *Server) PublicAPI() http.Handler {
	mux := http.NewServeMux()
	s.handleQueries(mux, publicEncoder())
	return mux
}

// readerAPI is PublicAPI with the streams, what-if and the page. A route that is not added here is refused.
func (s *Server) readerAPI() http.Handler {
	mux := http.NewServeMux()
	encode := publicEncoder()
	questions := newThrottle()
	s.handleQueries(mux, encode)
	s.handleStreams(mux, encode)
	mux.Handle("GET /v1/what-if", withTimeout(wire.RequestTimeout, func(w http.ResponseWriter, r *http.Request) {
		var result api.RequestResult
		var b []byte
		err := questions.do(r.Context(), func() (pause time.Duration, err error) {
			result, err = s.whatIf(r)
			return whatIfInterval, err
		})
		if err == nil {
			b, err = encode(r.Context(), func() (any, error) { return result, nil })
		}
		s.respondEncoded(w, b, err)
	}))
	if s.readerPage != nil {
		mux.Handle(pageRoute, s.readerPage)
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusForbidden, api.CodeNoPermission,
			fmt.Sprintf("permission denied: group %s has read-only access (such as haven status, history and check); %s",
				wire.ReaderGroup, wire.RootAdvice))
	})
	return mux
}

// serveReaders serves h on the readers' socket of l, if it has one, until the result is closed.
func serveReaders(l net.Listener, h http.Handler) io.Closer {
	server := &http.Server{
		Handler:        sameOrigin(h),
		ReadTimeout:    wire.ReadTimeout,
		WriteTimeout:   wire.RequestTimeout + wire.WriteTimeout,
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false)
	if both, ok := l.(*listener); ok && both.readers != nil {
		fair := &fairListener{Listener: slowListener{process.RetryListener(both.readers)}, open: map[uint32]int{}}
		go func() { _ = server.Serve(netutil.LimitListener(fair, maxReaderConnections)) }() // ends with Close
	}
	return server
}

// publicEncoder returns an encoder that redacts. It is throttled to one response at a time, with pauses: the daemon
// runs at top priority, so readers must not be able to keep the daemon busy.
func publicEncoder() encoder {
	p := newThrottle()
	return func(ctx context.Context, get func() (any, error)) (b []byte, err error) {
		err = p.do(ctx, func() (pause time.Duration, err error) {
			began := time.Now()
			b, err = encodeAll(ctx, func() (any, error) {
				v, err := get()
				return Redact(v), err
			})
			return throttleDelay(began), err
		})
		return b, err
	}
}

// slowListener limits the connections per second, and so the requests that are only refused.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	time.Sleep(acceptInterval)
	return l.Listener.Accept()
}

// fairListener closes the connections of a user who has maxUserConnections already.
type fairListener struct {
	net.Listener
	mu   sync.Mutex
	open map[uint32]int // by user ID
}

func (l *fairListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		cred, err := wire.PeerCredentials(c)
		if err != nil {
			c.Close()
			continue
		}
		if !l.acquire(cred.Uid) {
			c.Close()
			continue
		}
		return &countedConn{Conn: c, release: sync.OnceFunc(func() { l.release(cred.Uid) })}, nil
	}
}

// acquire counts a new connection of a user. It returns false if the user is at the limit.
func (l *fairListener) acquire(uid uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[uid] >= maxUserConnections {
		return false
	}
	l.open[uid]++
	return true
}

func (l *fairListener) release(uid uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[uid]--
}

type countedConn struct {
	net.Conn
	release func()
}

func (c *countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
