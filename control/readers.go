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
	readerConnections = 64
	userConnections   = 16                   // so that one user cannot lock the others out
	acceptPause       = 5 * time.Millisecond // between two connections; each has one request
	paceFactor        = 10                   // responses take at most a tenth of the time
	paceBurst         = time.Second          // how much idle time can be saved up
	maxPace           = 5 * time.Second      // a response is also slow if the machine has stalled
	whatIfPause       = time.Second          // between two requests to the coordinator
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
	questions := newPace()
	s.handleQueries(mux, encode)
	s.handleStreams(mux, encode)
	mux.Handle("GET /v1/what-if", within(orderTime, func(w http.ResponseWriter, r *http.Request) {
		var result api.OrderResult
		var b []byte
		err := questions.do(r.Context(), func() (pause time.Duration, err error) {
			result, err = s.whatIf(r)
			return whatIfPause, err
		})
		if err == nil {
			b, err = encode(r.Context(), func() (any, error) { return result, nil })
		}
		s.respondEncoded(w, b, err)
	}))
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		refuse(w, http.StatusForbidden, api.CodeNoPermission,
			fmt.Sprintf("no permission: group %s may only look, as with haven status, history and check; %s", readerGroup, rootAdvice))
	})
	return mux
}

// serveReaders serves h on the readers' socket of l, if it has one, until the result is closed.
func serveReaders(l net.Listener, h http.Handler) io.Closer {
	server := &http.Server{
		Handler:        sameOrigin(h),
		ReadTimeout:    readTime,
		WriteTimeout:   orderTime + writeTime,
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false)
	if both, ok := l.(*listener); ok && both.readers != nil {
		fair := &fairListener{Listener: slowListener{process.Retrying(both.readers)}, open: map[uint32]int{}}
		go func() { _ = server.Serve(netutil.LimitListener(fair, readerConnections)) }() // ends with Close
	}
	return server
}

// publicEncoder returns an encoder that redacts. It is throttled to one response at a time, with pauses:
// the daemon runs at top priority, so readers must not be able to keep it busy.
func publicEncoder() encoder {
	p := newPace()
	return func(ctx context.Context, get func() (any, error)) (b []byte, err error) {
		err = p.do(ctx, func() (pause time.Duration, err error) {
			began := time.Now()
			b, err = encodeAll(ctx, func() (any, error) {
				v, err := get()
				return Public(v), err
			})
			return restAfter(began), err
		})
		return b, err
	}
}

// pace serializes work and limits its rate. The channel holds the time at which the next caller may begin.
type pace chan time.Time

func newPace() pace {
	p := make(pace, 1)
	p <- time.Time{}
	return p
}

// do calls work when it is due, unless ctx ends first. work returns the delay for the next caller.
func (p pace) do(ctx context.Context, work func() (time.Duration, error)) error {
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
	} else if wait < -paceBurst {
		due = time.Now().Add(-paceBurst)
	}
	pause, err := work()
	due = due.Add(pause)
	return err
}

// Paced limits the rate of a handler on an unauthenticated port, in the same way as for the readers' socket.
func Paced(h http.Handler) http.Handler {
	p := newPace()
	return within(responseTimeout, func(w http.ResponseWriter, r *http.Request) {
		answer := &heldAnswer{ResponseWriter: w}
		err := p.do(r.Context(), func() (time.Duration, error) {
			began := time.Now()
			h.ServeHTTP(answer, r)
			return restAfter(began), nil
		})
		if err != nil {
			http.Error(w, "too many readers: try again", http.StatusServiceUnavailable)
			return
		}
		_, _ = answer.body.WriteTo(w) // fails only if the client has gone
	})
}

// heldAnswer buffers the body, so that a slow client does not hold up the others.
type heldAnswer struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (a *heldAnswer) Write(b []byte) (int, error) { return a.body.Write(b) }

// restAfter returns the delay for the next caller after work that ends now.
func restAfter(began time.Time) time.Duration { return min(paceFactor*time.Since(began), maxPace) }

// slowListener limits the connections per second, and so the requests that are only refused.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	time.Sleep(acceptPause)
	return l.Listener.Accept()
}

// fairListener closes the connections of a user who has userConnections already.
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
		cred, err := credentials(c)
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
	if l.open[uid] >= userConnections {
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
