package control

import (
	"context"
	"net/http"

	"haven/control/internal/wire"
	"haven/problem"
)

// Diagnosis is the result of haven doctor on one node.
type Diagnosis struct {
	// Node is the node that was checked. It is empty if the machine is in no cluster yet.
	Node string `json:"node,omitempty"`
	// Unknown says why the node could not be checked. It is empty if the node has answered.
	Unknown   string `json:"unknown,omitempty"`
	Timestamp int64  `json:"timestamp,omitempty"` // the node's clock, in Unix milliseconds
	Version   string `json:"version,omitempty"`   // of the program that ran the checks

	Findings []problem.Problem `json:"findings,omitempty"`
	// Facts are the values to compare between nodes, by name.
	Facts map[string]string `json:"facts,omitempty"`
	// Files are this machine's files for a bug report, by name. They are included only on request.
	Files map[string]string `json:"files,omitempty"`
}

// DaemonCheck is the code of a havend that has failed or is not enabled.
const DaemonCheck problem.Code = "daemon"

// Diagnose runs the doctor's checks on every node. files also requests the files for a bug report.
func (c *Client) Diagnose(ctx context.Context, files bool) ([]Diagnosis, error) {
	path := "/v1/diagnosis"
	if files {
		path += "?files=yes"
	}
	return call[[]Diagnosis](ctx, c, wire.DiagnoseTimeout, http.MethodGet, path, nil)
}
