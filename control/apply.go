package control

import (
	"context"
	"net/http"

	"haven/cluster/api"
	"haven/config"
)

// maxApplySize is the size limit of an ApplyRequest as JSON, in bytes: the largest file, with some escaping.
const maxApplySize = 2*config.MaxFile + 64<<10

// ApplyRequest is a request to apply a configuration file to every node.
type ApplyRequest struct {
	File string `json:"file"` // its name, for messages
	Text string `json:"text"`
	// DryRun only asks what it would change.
	DryRun bool `json:"dry_run,omitempty"`
	// Base is the digest of the configuration that the file replaces; empty: the one in force on this
	// node. If another has come into force meanwhile, the request fails with api.CodeAgain.
	Base string `json:"base,omitempty"`
}

// Applied is the answer to an ApplyRequest. If the file has Mistakes, Code is
// api.CodeBadConfig and the cluster has not seen the file.
type Applied struct {
	api.OrderResult
	Changed  bool            `json:"changed"` // something is, or would be, different
	DryRun   bool            `json:"dry_run,omitempty"`
	Digest   string          `json:"digest,omitempty"` // of the file
	Base     string          `json:"base,omitempty"`   // of the configuration in force before
	Diff     []config.Change `json:"diff,omitempty"`   // in the configuration; Changes is what becomes of the groups
	Mistakes config.Problems `json:"mistakes,omitempty"`
	Warnings config.Problems `json:"warnings,omitempty"`
	// Lacks lists the groups that some node cannot run at present. Until the file is in force, it
	// covers only the node that checked the file.
	Lacks []api.Lack `json:"lacks,omitempty"`
}

// Reloaded is the answer to a reload.
type Reloaded struct {
	api.OrderResult
	Warnings config.Problems `json:"warnings,omitempty"` // about the file
}

func (s *Server) apply(w http.ResponseWriter, r *http.Request) {
	var a ApplyRequest
	if !decodeUpTo(w, r, &a, maxApplySize) {
		return
	}
	applied, err := s.daemon.Apply(r.Context(), requester(r.Context()), a)
	s.respondToOrder(w, r, applied, err, "apply "+a.File)
}

// Apply sends a configuration file to the daemon, which checks it and, unless
// it is a dry run, applies it on every node. It is in force once the status
// has the file's Digest and nothing is Pending.
func (c *Client) Apply(ctx context.Context, a ApplyRequest) (Applied, error) {
	return call[Applied](ctx, c, OrderTimeout, http.MethodPost, "/v1/config", a)
}
