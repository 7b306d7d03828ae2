package control

import (
	"context"
	"net/http"
	"strings"

	"haven/control/internal/wire"
)

// FilesRequest asks for a group's files on its other nodes to be replaced by those on From.
type FilesRequest struct {
	Group string `json:"group"`
	From  string `json:"from"`
	// Plans has, by node, each Plan that an operator has confirmed. Without any, nothing is changed.
	Plans map[string]string `json:"plans,omitempty"`
	By    string            `json:"by,omitempty"` // set by the server
}

// FilesCopy is what a FilesRequest would do on a node, or has done.
type FilesCopy struct {
	Node   string `json:"node"`
	Diff   string `json:"diff,omitempty"`   // before a copy; empty if nothing differs
	Plan   string `json:"plan,omitempty"`   // identifies the state of the differing files on both nodes
	Backup string `json:"backup,omitempty"` // after a copy: the tar archive on Node that has its previous files
	// Steps are what the operator has to do on Node after the copy, such as rebuilding a derived file.
	Steps []string `json:"steps,omitempty"`
	// Outdated names the services that run on all nodes, and that need a reload on Node after the copy.
	Outdated []string `json:"outdated,omitempty"`
	Error    string   `json:"error,omitempty"`
	// OnlyPublic is Node's word that Diff quotes only files that everybody may read. Version 0.6.0 quotes any file.
	OnlyPublic bool `json:"only_public,omitempty"`
}

// CopyFiles returns the result for each node concerned. A Diff quotes only files that everybody may read.
func (c *Client) CopyFiles(ctx context.Context, r FilesRequest) ([]FilesCopy, error) {
	copies, err := call[[]FilesCopy](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/files/copy", r)
	for i, each := range copies {
		if each.Diff != "" && !each.OnlyPublic {
			copies[i].Diff = withoutContents(each.Diff) + "the contents are not shown until all nodes run the same version of Haven\n"
		}
	}
	return copies, err
}

// withoutContents returns the lines of a Diff that say what happens to a path. A quoted line begins with a sign or a space.
func withoutContents(diff string) string {
	var b strings.Builder
	for line := range strings.Lines(diff) {
		if verb, _, _ := strings.Cut(line, " "); verb == "create" || verb == "change" || verb == "remove" {
			b.WriteString(line)
		}
	}
	return b.String()
}
