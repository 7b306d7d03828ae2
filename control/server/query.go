package server

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"haven/cluster/api"
	"haven/control"
	"haven/control/internal/wire"
)

// query handles a read-only request. It cannot write to the client, so its result always passes an encoder.
type query func(*http.Request) (any, error)

// encoder calls get, and returns the JSON that a client may see of its result.
type encoder func(ctx context.Context, get func() (any, error)) ([]byte, error)

// encodeAll is the encoder for root.
func encodeAll(_ context.Context, get func() (any, error)) ([]byte, error) {
	v, err := get()
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

// handleQueries adds the routes that everybody gets: root, readers, and the page's port.
func (s *Server) handleQueries(mux *http.ServeMux, encode encoder) {
	for path, q := range map[string]query{
		"/v1/status":    func(*http.Request) (any, error) { return s.Report(), nil },
		"/v1/links":     func(*http.Request) (any, error) { return s.Report().Links, nil },
		"/v1/checks":    s.checks,
		"/v1/history":   s.history,
		"/v1/directors": s.directors,
	} {
		mux.Handle("GET "+path, withTimeout(wire.QueryTimeout, func(w http.ResponseWriter, r *http.Request) {
			b, err := encode(r.Context(), func() (any, error) { return q(r) })
			s.respondEncoded(w, b, err)
		}))
	}
}

func (s *Server) respondEncoded(w http.ResponseWriter, b []byte, err error) {
	if err != nil {
		s.respond(w, nil, err)
		return
	}
	write(w, http.StatusOK, b)
}

func (s *Server) checks(*http.Request) (any, error) {
	status := s.daemon.Status()
	return append([]api.CheckStatus{}, status.AllChecks()...), nil
}

func (s *Server) history(r *http.Request) (any, error) {
	limit := 0
	if text := r.FormValue("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, control.Errorf(api.CodeUsage, "invalid limit %q: expected a positive number", text)
		}
		limit = n
	}
	records := s.History()
	if group := r.FormValue("group"); group != "" {
		records = slices.DeleteFunc(records, func(r control.Record) bool {
			return !slices.Contains(slices.Collect(r.Groups()), group)
		})
	}
	if limit > 0 && len(records) > limit {
		records = records[len(records)-limit:]
	}
	return records, nil
}
