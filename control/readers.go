package control

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"haven/cluster/api"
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

// ReaderSocket returns the path of the readers' socket of the daemon at socket: haven-read.sock for haven.sock.
func ReaderSocket(socket string) string { return strings.TrimSuffix(socket, ".sock") + "-read.sock" }

// PublicAPI returns a handler for the status page's port. It serves the queries below /v1, redacted.
func (s *Server) PublicAPI() http.Handler {
	mux := http.NewServeMux()
	s.handleQueries(mux, publicEncoder())
	return mux
}

// readerAPI is PublicAPI with the streams and what-if. A route that is not added here is refused.
func (s *Server) readerAPI() http.Handler {
	mux := http.NewServeMux()
	encode := publicEncoder()
	questions := newThrottle()
	s.handleQueries(mux, encode)
	s.handleStreams(mux, encode)
	mux.Handle("GET /v1/what-if", withTimeout(OrderTimeout, func(w http.ResponseWriter, r *http.Request) {
		var result api.OrderResult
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
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusForbidden, api.CodeNoPermission,
			fmt.Sprintf("no permission: group %s may only look, as with haven status, history and check; %s", ReaderGroup, RootAdvice))
	})
	return mux
}

// serveReaders serves h on the readers' socket of l, if it has one, until the result is closed.
func serveReaders(l net.Listener, h http.Handler) io.Closer {
	server := &http.Server{
		Handler:        sameOrigin(h),
		ReadTimeout:    ReadTimeout,
		WriteTimeout:   OrderTimeout + WriteTimeout,
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false)
	if both, ok := l.(*listener); ok && both.readers != nil {
		fair := &fairListener{Listener: slowListener{process.Retrying(both.readers)}, open: map[uint32]int{}}
		go func() { _ = server.Serve(netutil.LimitListener(fair, maxReaderConnections)) }() // ends with Close
	}
	return server
}

// publicEncoder returns an encoder that redacts. It is throttled to one response at a time, with pauses:
// the daemon runs at top priority, so readers must not be able to keep it busy.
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

// throttle serializes work and limits its rate. The channel holds the time at which the next caller may begin.
type throttle chan time.Time

func newThrottle() throttle {
	p := make(throttle, 1)
	p <- time.Time{}
	return p
}

// do calls work when it is due, unless ctx ends first. work returns the delay for the next caller.
func (p throttle) do(ctx context.Context, work func() (time.Duration, error)) error {
	var due time.Time
	select {
	case due = <-p:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { p <- due }()
	if wait := time.Until(due); wait > 0 {
		if err := process.Pause(ctx, wait); err != nil {
			return err
		}
	} else if wait < -throttleBurst {
		due = time.Now().Add(-throttleBurst)
	}
	pause, err := work()
	due = due.Add(pause)
	return err
}

// Throttle limits the rate of a handler on an unauthenticated port, in the same way as for the readers' socket.
func Throttle(h http.Handler) http.Handler {
	p := newThrottle()
	return withTimeout(responseTimeout, func(w http.ResponseWriter, r *http.Request) {
		answer := &bufferedResponse{ResponseWriter: w}
		err := p.do(r.Context(), func() (time.Duration, error) {
			began := time.Now()
			h.ServeHTTP(answer, r)
			return throttleDelay(began), nil
		})
		if err != nil {
			http.Error(w, "too many readers: try again", http.StatusServiceUnavailable)
			return
		}
		_, _ = answer.body.WriteTo(w) // fails only if the client has gone
	})
}

// bufferedResponse buffers the body, so that a slow client does not hold up the others.
type bufferedResponse struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (a *bufferedResponse) Write(b []byte) (int, error) { return a.body.Write(b) }

// throttleDelay returns the delay for the next caller after work that ends now.
func throttleDelay(began time.Time) time.Duration {
	return min(throttleFactor*time.Since(began), maxThrottleDelay)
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
		cred, err := PeerCredentials(c)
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
