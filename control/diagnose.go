package control

import (
	"context"
	"errors"
	"net/http"

	"haven/control/health"
)

// Diagnosis is the result of haven doctor on one node.
type Diagnosis struct {
	Node      string `json:"node,omitempty"`      // empty: the machine is in no cluster yet
	Unknown   string `json:"unknown,omitempty"`   // why nothing is known of this node; empty: it has answered
	Timestamp int64  `json:"timestamp,omitempty"` // the node's clock, in Unix milliseconds
	Version   string `json:"version,omitempty"`   // of the program that ran the checks

	Findings []Finding `json:"findings,omitempty"`
	// Facts are the values to compare between nodes, by name.
	Facts map[string]string `json:"facts,omitempty"`
	// Files are this machine's files for a bug report, by name. They are included only on request.
	Files map[string]string `json:"files,omitempty"`
}

// Finding is a known cause of outages that was found on a machine.
type Finding struct {
	Check   string       `json:"check"` // its name in the table of checks
	Level   health.Level `json:"level"`
	Symptom string       `json:"symptom"` // what people see when it goes wrong
	Cause   string       `json:"cause"`   // what was found on this machine
	Fix     string       `json:"fix,omitempty"`
}

// Diagnoser is a Daemon that can run the doctor's checks on all nodes.
type Diagnoser interface {
	// Diagnose changes nothing. The result includes unreachable nodes. files requests Diagnosis.Files.
	Diagnose(ctx context.Context, files bool) []Diagnosis
}

func (s *Server) diagnose(w http.ResponseWriter, r *http.Request) {
	d, ok := s.daemon.(Diagnoser)
	if !ok {
		s.respond(w, nil, errors.New("this daemon does not support haven doctor"))
		return
	}
	writeJSON(w, http.StatusOK, d.Diagnose(r.Context(), r.FormValue("files") != ""))
}

// Diagnose runs the doctor's checks on every node. files also requests the files for a bug report.
func (c *Client) Diagnose(ctx context.Context, files bool) ([]Diagnosis, error) {
	path := "/v1/diagnosis"
	if files {
		path += "?files=yes"
	}
	return call[[]Diagnosis](ctx, c, DiagnoseTimeout, http.MethodGet, path, nil)
}
