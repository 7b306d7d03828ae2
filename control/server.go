package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
	"haven/internal/process"
)

// shutdownTimeout is how long running requests may take to finish at shutdown.
const shutdownTimeout = time.Second

// Options configures a Server. Daemon and Journal are required.
type Options struct {
	Daemon  Daemon
	Journal *Journal
	Log     *slog.Logger     // nil: nothing is logged
	Now     func() time.Time // nil: time.Now

	// TestAlerts sends a test alert by the alert of that name, or by all of them; nil:
	// there are none. An unknown name is an error from NotFound.
	TestAlerts func(ctx context.Context, name, by string) ([]AlertTested, error)
	Metrics    http.Handler            // what Prometheus reads; nil: nothing
	Problems   func() []health.Problem // of the daemon itself, for its Health; nil: none
}

// Server answers the API's requests.
type Server struct {
	daemon  Daemon
	journal *Journal
	log     *slog.Logger
	now     func() time.Time
	mux     *http.ServeMux

	alertTest func(ctx context.Context, name, by string) ([]AlertTested, error)
	metrics   http.Handler
	problems  func() []health.Problem

	closing chan struct{} // closed when streams are to end
}

// NewServer makes a server; Serve runs it, once.
func NewServer(o Options) *Server {
	s := &Server{
		daemon:    o.Daemon,
		journal:   o.Journal,
		log:       o.Log,
		now:       o.Now,
		mux:       http.NewServeMux(),
		alertTest: o.TestAlerts,
		metrics:   o.Metrics,
		problems:  o.Problems,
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
	s.mux.Handle("GET /v1/what-if", withTimeout(OrderTimeout, func(w http.ResponseWriter, r *http.Request) {
		result, err := s.whatIf(r)
		s.respond(w, result, err)
	}))
	s.mux.Handle("POST /v1/orders", withTimeout(OrderTimeout, s.order))
	s.mux.Handle("POST /v1/reload", withTimeout(OrderTimeout, s.reload))
	s.mux.Handle("POST /v1/restore", withTimeout(OrderTimeout, s.restore))
	s.mux.Handle("GET /v1/diagnosis", withTimeout(DiagnoseTimeout, s.diagnose))
	s.mux.Handle("GET /v1/config", withTimeout(QueryTimeout, s.configuration))
	s.mux.Handle("POST /v1/config", withTimeout(OrderTimeout, s.apply))
	s.mux.Handle("GET /v1/agents", withTimeout(QueryTimeout, s.agents))
	s.mux.Handle("GET /v1/agents/{name}", withTimeout(QueryTimeout, s.agent))
	s.mux.Handle("POST /v1/agents/{name}/test", withTimeout(AgentTestTimeout, s.testAgent))
	s.mux.Handle("POST /v1/database", withTimeout(DatabaseTimeout, s.database))
	s.mux.Handle("POST /v1/drbd/outdate", withTimeout(OutdateTimeout, s.outdate))
	s.mux.Handle("POST /v1/invitations", withTimeout(QueryTimeout, s.invite))
	s.mux.Handle("POST /v1/leave", withTimeout(OrderTimeout, s.leave))
	s.mux.HandleFunc("POST /v1/key/rotate", s.rotateKey)
	s.mux.Handle("POST /v1/alerts/test", withTimeout(AlertTestTimeout, s.testAlerts))
	s.mux.HandleFunc("GET /metrics", s.serveMetrics)
	s.mux.HandleFunc("GET /v1/profiles/{kind}", s.profile)
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		writeError(w, http.StatusNotFound, api.CodeUsage, fmt.Sprintf("%s %s is not part of this daemon's API", r.Method, r.URL.Path))
	})
	return s
}

// HandlePage serves the page for the browser at "/". Call it at most once.
func (s *Server) HandlePage(page http.Handler) { s.mux.Handle("GET /{$}", page) }

// Serve answers on l until ctx ends; then streams end at once and other
// requests get a second to finish. It closes l. If l is from Listen, it also answers the readers.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	httpServer := &http.Server{
		Handler:           sameOrigin(s.mux),
		ReadHeaderTimeout: ReadTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    64 << 10,
		ConnContext:       withPeer,
		ErrorLog:          log.New(logWriter{s.log}, "", 0),
	}
	readers := serveReaders(l, s.readerAPI())
	defer readers.Close()

	served := make(chan error, 1)
	go func() { served <- httpServer.Serve(process.Retrying(l)) }()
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

type logWriter struct{ log *slog.Logger }

func (w logWriter) Write(p []byte) (int, error) {
	w.log.Warn("api: " + string(p))
	return len(p), nil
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
func (s *Server) Report() Report {
	status := s.daemon.Status()
	links := s.daemon.Links()
	directors := s.daemon.Directors()
	if links == nil {
		links = []health.Link{}
	}
	h := health.Assess(status, links, directors...)
	if s.problems != nil {
		h = h.With(status, s.problems())
	}
	status.Groups = slices.Clone(status.Groups)
	for i, g := range status.Groups {
		if strings.Contains(g.Line, "::") { // it has arguments
			status.Groups[i].Line = config.HidePasswords(g.Line)
		}
	}
	return Report{Status: withDirectorDetails(status, directors), Timestamp: s.now().UnixMilli(), Links: links, Health: h}
}

func (s *Server) order(w http.ResponseWriter, r *http.Request) {
	var o api.Order
	if !decode(w, r, &o) {
		return
	}
	if !o.Verb.Known() || o.Verb == api.OrderConfig || o.Verb == api.OrderReplace {
		// A configuration has its own route, which validates the file.
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("there is no order %q", o.Verb))
		return
	}

	// A client must not set the fields that the daemon fills in.
	o.By = requester(r.Context())
	o.Config = nil
	o.Digest = ""
	o.Source = ""
	o.Base = ""
	o.DryRun = false
	o.Ends = 0
	o.Lacks = nil
	if o.ID == "" {
		o.ID = rand.Text()
	}
	result, err := s.daemon.Order(r.Context(), o)
	s.respondToOrder(w, r, result, err, fmt.Sprintf("order %s %s", o.Verb, orderTarget(o)))
}

func orderTarget(o api.Order) string {
	switch {
	case o.Group != "":
		return o.Group
	case o.Node != "":
		return o.Node
	case o.Server != "":
		return strings.TrimSpace(o.Server + " " + o.Director)
	}
	return "the cluster"
}

func (s *Server) reload(w http.ResponseWriter, r *http.Request) {
	result, err := s.daemon.Reload(r.Context(), requester(r.Context()), r.FormValue("force") == "true")
	s.respondToOrder(w, r, result, err, "reload")
}

func (s *Server) restore(w http.ResponseWriter, r *http.Request) {
	result, err := s.daemon.Restore(r.Context(), r.FormValue("node"))
	s.respondToOrder(w, r, result, err, "restore")
}

// respondToOrder writes the result of an order. A refused order is a normal answer with a non-zero Code.
func (s *Server) respondToOrder(w http.ResponseWriter, r *http.Request, result any, err error, what string) {
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, result)
	case errors.Is(err, context.DeadlineExceeded):
		writeError(w, http.StatusGatewayTimeout, api.CodeTimeout,
			fmt.Sprintf("%s: not answered within %v: it may still be carried out; see haven history", what, OrderTimeout))
	default:
		s.log.Warn("api: "+what, "by", requester(r.Context()), "error", err)
		s.respond(w, nil, err)
	}
}

// History returns the journal sorted by time: decisions made while this node was offline arrive late.
func (s *Server) History() []Record {
	records := s.journal.Records()
	slices.SortStableFunc(records, func(a, b Record) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	return records
}

func (s *Server) configuration(w http.ResponseWriter, r *http.Request) {
	c, err := s.daemon.Configuration(r.Context())
	s.respond(w, c, err)
}

func (s *Server) agents(w http.ResponseWriter, r *http.Request) {
	list, err := s.daemon.Agents(r.Context())
	if list == nil {
		list = []AgentSummary{}
	}
	s.respond(w, list, err)
}

func (s *Server) agent(w http.ResponseWriter, r *http.Request) {
	info, err := s.daemon.Agent(r.Context(), r.PathValue("name"))
	s.respond(w, info, err)
}

func (s *Server) testAgent(w http.ResponseWriter, r *http.Request) {
	var call AgentCall
	if !decode(w, r, &call) {
		return
	}
	switch call.Action {
	case api.Probe, api.Start, api.Stop, api.Monitor:
	default:
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("an agent has no action %q: probe, start, stop or monitor", call.Action))
		return
	}
	s.log.Info("api: agent run by hand", "agent", r.PathValue("name"), "action", call.Action, "by", requester(r.Context()))
	run, err := s.daemon.TestAgent(r.Context(), r.PathValue("name"), call)
	s.respond(w, run, err)
}

// respond writes v, or err if it is not nil.
func (s *Server) respond(w http.ResponseWriter, v any, err error) {
	var e *Error
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, v)
	case errors.As(err, &e) && e.Code == api.CodeNoSuch:
		writeError(w, http.StatusNotFound, e.Code, e.Text)
	case errors.As(err, &e) && e.Code == api.CodeUsage:
		writeError(w, http.StatusBadRequest, e.Code, e.Text)
	case errors.As(err, &e):
		writeError(w, http.StatusInternalServerError, e.Code, e.Text)
	case errors.Is(err, context.DeadlineExceeded):
		writeError(w, http.StatusGatewayTimeout, api.CodeTimeout, err.Error())
	default:
		writeError(w, http.StatusInternalServerError, api.CodeError, err.Error())
	}
}

// decode parses the JSON body into v. If that fails, it writes the error response and returns false.
func decode(w http.ResponseWriter, r *http.Request, v any) bool {
	return decodeUpTo(w, r, v, MaxBodySize)
}

func decodeUpTo(w http.ResponseWriter, r *http.Request, v any, limit int64) bool {
	controller := http.NewResponseController(w)
	controller.SetReadDeadline(time.Now().Add(ReadTimeout))
	d := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("%s: invalid request: %v", r.URL.Path, err))
		return false
	}
	controller.SetReadDeadline(time.Time{})
	return true
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		writeError(w, http.StatusInternalServerError, api.CodeError, fmt.Sprintf("encode the answer: %v", err))
		return
	}
	write(w, status, b)
}

func writeError(w http.ResponseWriter, status int, code api.Code, text string) {
	b, err := json.Marshal(Error{Code: code, Text: text})
	if err != nil {
		panic("control: an Error is always marshallable: " + err.Error())
	}
	write(w, status, b)
}

func write(w http.ResponseWriter, status int, b []byte) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(WriteTimeout))
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has gone
}
