package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/control/internal/wire"
)

// respondToRequest writes the result of a request. A refused request is a normal answer with a non-zero Code.
func (s *Server) respondToRequest(w http.ResponseWriter, r *http.Request, result any, err error, what string) {
	switch {
	case err == nil:
		writeJSON(w, http.StatusOK, result)
	case errors.Is(err, context.DeadlineExceeded):
		writeError(w, http.StatusGatewayTimeout, api.CodeTimeout,
			fmt.Sprintf("%s: no response within %v; the command may still take effect (see haven history)",
				what, wire.RequestTimeout))
	default:
		s.log.Warn("api: "+what, "by", requester(r.Context()), "error", err)
		s.respond(w, nil, err)
	}
}

// respond writes v, or err if it is not nil.
func (s *Server) respond(w http.ResponseWriter, v any, err error) {
	var e *control.Error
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

// withBody passes the request's JSON body, of at most limit bytes, to a handler. It refuses one that is no valid T.
func withBody[T any](limit int64, handle func(http.ResponseWriter, *http.Request, T)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		controller := http.NewResponseController(w)
		controller.SetReadDeadline(time.Now().Add(wire.ReadTimeout))
		d := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit))
		d.DisallowUnknownFields()
		var body T
		err := d.Decode(&body)
		if err != nil {
			writeError(w, http.StatusBadRequest, api.CodeUsage, fmt.Sprintf("%s: invalid request: %v", r.URL.Path, err))
			return
		}
		controller.SetReadDeadline(time.Time{})
		handle(w, r, body)
	}
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	b, err := json.Marshal(v)
	if err != nil {
		writeError(w, http.StatusInternalServerError, api.CodeError, fmt.Sprintf("encode the response: %v", err))
		return
	}
	write(w, status, b)
}

func writeError(w http.ResponseWriter, status int, code api.Code, text string) {
	b, err := json.Marshal(control.Error{Code: code, Text: text})
	if err != nil {
		panic("control: an Error is always marshallable: " + err.Error())
	}
	write(w, status, b)
}

func write(w http.ResponseWriter, status int, b []byte) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wire.WriteTimeout))
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n')) // fails only if the client has gone
}
