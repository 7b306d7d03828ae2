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

// Readers are the members of readerGroup. They have a socket of their own, whose server knows only routes that look.
// So they get neither an order through, nor root's connections.
const readerGroup = "haven-read"

// Limits of what readers can cost.
const (
	readerConnections = 64
	userConnections   = 16                   // of one user, who so cannot keep the others out
	acceptPause       = 5 * time.Millisecond // between two connections; each has one request
	paceFactor        = 10                   // answers take at most a tenth of the time
	paceBurst         = time.Second          // unused time that counts
	maxPace           = 5 * time.Second      // an answer also takes long if the machine has stalled
	whatIfPause       = time.Second          // between two questions to the coordinator
)

// ReaderSocket returns the path of the readers' socket of the daemon at socket: haven-read.sock for haven.sock.
func ReaderSocket(socket string) string { return strings.TrimSuffix(socket, ".sock") + "-read.sock" }

// rootAdvice says who may use the whole API.
const rootAdvice = "run this as root. Members of group " + group + " may too, but that makes them root on every node"

// PublicAPI returns a handler for the page's port. It has the queries below /v1, whose answers pass Public.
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

// serveReaders answers the readers that l has a socket for, until the result is closed.
func serveReaders(l net.Listener, h http.Handler) io.Closer {
	server := &http.Server{
		Handler: sameOrigin(h), ReadTimeout: readTime, WriteTimeout: orderTime + writeTime, MaxHeaderBytes: 16 << 10, ErrorLog: log.New(io.Discard, "", 0),
	}
	server.SetKeepAlivesEnabled(false)
	if both, ok := l.(*listener); ok && both.readers != nil {
		fair := &fairListener{Listener: slowListener{process.Retrying(both.readers)}, open: map[uint32]int{}}
		go func() { _ = server.Serve(netutil.LimitListener(fair, readerConnections)) }() // ends with Close
	}
	return server
}

// publicEncoder returns an encoder that applies Public. It makes one answer at a time, and rests in between:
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

// pace lets callers work one after the other. It holds the time at which the next may begin.
type pace chan time.Time

func newPace() pace {
	p := make(pace, 1)
	p <- time.Time{}
	return p
}

// do calls work when it is due, unless ctx ends first. work returns by how much it puts off the next.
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

// Paced returns a handler for a port without a login. Like publicEncoder, it makes one answer at a time, and rests in between.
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

// heldAnswer keeps the body back, so that a slow client does not hold up the others.
type heldAnswer struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (a *heldAnswer) Write(b []byte) (int, error) { return a.body.Write(b) }

// restAfter is by how much work that ends now puts off the next.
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
		if cred, err := credentials(c); err == nil && l.count(cred.Uid, 1) {
			return &countedConn{c, sync.OnceValue(func() bool { return l.count(cred.Uid, -1) })}, nil
		}
		c.Close()
	}
}

// count adds n to a user's connections, unless they would be too many.
func (l *fairListener) count(uid uint32, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[uid]+n > userConnections {
		return false
	}
	l.open[uid] += n
	return true
}

type countedConn struct {
	net.Conn
	release func() bool
}

func (c *countedConn) Close() error {
	c.release()
	return c.Conn.Close()
}
