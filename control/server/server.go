package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config/redact"
	"haven/control"
	"haven/control/health"
	"haven/control/internal/wire"
	"haven/internal/process"
)

// shutdownTimeout is how long running requests may take to finish at shutdown.
const shutdownTimeout = time.Second

// pageRoute is the pattern of the page for the browser.
const pageRoute = "GET /{$}"

// Options configures a Server. Daemon and Journal are required.
type Options struct {
	Daemon  Daemon
	Journal *Journal
	Log     *slog.Logger     // nil: nothing is logged
	Now     func() time.Time // nil: time.Now

	// TestAlerts sends a test alert by the alert of that name, or by all of them; nil:
	// there are none. An unknown name is an error from NotFound.
	TestAlerts func(ctx context.Context, name, by string) ([]control.AlertTested, error)
	Metrics    http.Handler // what Prometheus reads; nil: nothing
}

// Server answers the API's requests.
type Server struct {
	daemon  Daemon
	journal *Journal
	log     *slog.Logger
	now     func() time.Time
	mux     *http.ServeMux

	alertTest func(ctx context.Context, name, by string) ([]control.AlertTested, error)
	metrics   http.Handler

	readerPage http.Handler // nil: there is no page

	closing chan struct{} // closed when streams are to end
}

// New makes a server; Serve runs it, once.
func New(o Options) *Server {
	s := &Server{
		daemon:    o.Daemon,
		journal:   o.Journal,
		log:       o.Log,
		now:       o.Now,
		mux:       http.NewServeMux(),
		alertTest: o.TestAlerts,
		metrics:   o.Metrics,
		closing:   make(chan struct{}),
	}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.now == nil {
		s.now = time.Now
	}

	s.handleQueries(s.mux, encodeAll)
	s.handleStreams(s.mux, encodeAll)

	// These routes are privileged. Those for readers are in readerAPI.
	s.mux.Handle("GET /v1/what-if", withTimeout(wire.RequestTimeout, func(w http.ResponseWriter, r *http.Request) {
		result, err := s.whatIf(r)
		s.respond(w, result, err)
	}))
	s.mux.Handle("POST /v1/orders", withTimeout(wire.RequestTimeout, withBody(wire.MaxBodySize, s.serveRequest)))
	s.mux.Handle("POST /v1/reload", withTimeout(wire.RequestTimeout, s.serveReload))
	s.mux.Handle("GET /v1/diagnosis", withTimeout(wire.DiagnoseTimeout, s.serveDiagnose))
	s.mux.Handle("GET /v1/config", withTimeout(wire.QueryTimeout, s.serveConfiguration))
	s.mux.Handle("POST /v1/config", withTimeout(wire.RequestTimeout, withBody(maxApplySize, s.serveApply)))
	s.mux.Handle("GET /v1/config/versions", withTimeout(wire.QueryTimeout, s.serveConfigVersions))
	s.mux.Handle("DELETE /v1/config/edits", withTimeout(wire.RequestTimeout, s.serveDiscardEdits))
	s.mux.Handle("GET /v1/agents", withTimeout(wire.QueryTimeout, s.serveAgents))
	s.mux.Handle("GET /v1/agents/{name}", withTimeout(wire.QueryTimeout, s.serveAgent))
	s.mux.Handle("POST /v1/agents/{name}/test", withTimeout(wire.AgentTestTimeout, withBody(wire.MaxBodySize, s.serveTestAgent)))
	s.mux.Handle("POST /v1/database", withTimeout(wire.DatabaseTimeout, withBody(wire.MaxBodySize, s.serveDatabase)))
	s.mux.Handle("POST /v1/drbd/volume", withTimeout(wire.VolumeTimeout, withBody(wire.MaxBodySize, s.serveVolume)))
	s.mux.Handle("POST /v1/rehearsals", withTimeout(wire.RehearsalTimeout, withBody(wire.MaxBodySize, s.serveRehearse)))
	s.mux.Handle("POST /v1/files/copy", withTimeout(wire.RequestTimeout, withBody(wire.MaxBodySize, s.serveCopyFiles)))
	s.mux.Handle("POST /v1/instances", withTimeout(wire.RequestTimeout, withBody(wire.MaxBodySize, s.serveInstances)))
	s.mux.Handle("POST /v1/invitations", withTimeout(wire.QueryTimeout, s.serveInvite))
	s.mux.Handle("POST /v1/leave", withTimeout(wire.RequestTimeout, s.serveLeave))
	s.mux.HandleFunc("POST /v1/key/rotate", s.serveRotateKey)
	s.mux.Handle("POST /v1/alerts/test", withTimeout(wire.AlertTestTimeout, withBody(wire.MaxBodySize, s.serveTestAlerts)))
	s.mux.HandleFunc("GET /metrics", s.serveMetrics)
	s.mux.HandleFunc("GET /v1/profiles/{kind}", s.serveProfile)
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, http.StatusNotFound, api.CodeUsage, fmt.Sprintf("%s %s is not part of this daemon's API",
			r.Method, r.URL.Path))
	})
	return s
}

// HandlePage serves the page for the browser at "/": whole on the control socket, and redacted on the readers' socket,
// which is the one to forward to a browser. Call it at most once, before Serve.
func (s *Server) HandlePage(whole, redacted http.Handler) {
	s.mux.Handle(pageRoute, whole)
	s.readerPage = redacted
}

// Serve answers on l until ctx ends; then streams end at once and other
// requests get a second to finish. It closes l. If l is from Listen, it also answers the readers.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	httpServer := &http.Server{
		Handler:           sameOrigin(s.mux),
		ReadHeaderTimeout: wire.ReadTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    64 << 10,
		ConnContext:       withPeer,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
	}
	readers := serveReaders(l, s.readerAPI())
	defer readers.Close()

	served := make(chan error, 1)
	go func() { served <- httpServer.Serve(process.RetryListener(l)) }()
	select {
	case err := <-served:
		close(s.closing)
		return fmt.Errorf("serve the API on %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}

	l.Close() // first, so that disconnected clients cannot reconnect
	close(s.closing)
	finish, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := httpServer.Shutdown(finish); err != nil {
		httpServer.Close() // drop the remaining connections
	}
	<-served
	return nil
}

// withTimeout gives a handler its deadline.
func withTimeout(d time.Duration, h func(http.ResponseWriter, *http.Request)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), d)
		defer cancel()
		h(w, r.WithContext(ctx))
	})
}

// Report returns what GET /v1/status answers.
func (s *Server) Report() control.Report {
	status := s.daemon.Status()
	status.Timestamp = s.now().UnixMilli()
	links := s.daemon.Links()
	directors := s.daemon.Directors()
	if links == nil {
		links = []health.Link{}
	}
	h := health.Assess(status, links, directors...)
	status.Groups = slices.Clone(status.Groups)
	for i, g := range status.Groups {
		if line := string(g.Line); strings.Contains(line, "::") { // a resource has arguments
			status.Groups[i].Line = api.Output(redact.HidePasswords(line))
		}
	}
	return control.Report{Status: withDirectorDetails(status, directors), Links: links, Health: h}
}

// History returns the journal sorted by time: decisions made while this node was offline arrive late.
func (s *Server) History() []control.Record {
	records := s.journal.Records()
	slices.SortStableFunc(records, func(a, b control.Record) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	return records
}
