package control

import (
	"context"
	"net/http"
	"strconv"

	"haven/cluster/api"
	"haven/config"
	"haven/control/internal/wire"
	"haven/problem"
)

// ApplyRequest is a request to apply a configuration file to every node.
type ApplyRequest struct {
	File string `json:"file"` // the file's name, for messages
	Text string `json:"text"`
	// DryRun only asks what the file would change.
	DryRun bool `json:"dry_run,omitempty"`
	// Base is the digest of the configuration that the file replaces; empty: the one in force on this
	// node. If another has come into force meanwhile, the request fails with api.CodeAgain.
	Base string `json:"base,omitempty"`
	// BaseVersion is the same as a version, which also tells apart files with one digest; 0: any.
	BaseVersion int `json:"base_version,omitempty"`
	// Force accepts a group that no node can run, unless the group is running.
	Force bool `json:"force,omitempty"`
	// Verbatim makes a new version even if only comments or layout change.
	Verbatim bool `json:"verbatim,omitempty"`
	// Stopped leaves the groups that the file adds stopped, until an operator starts them.
	Stopped bool `json:"stopped,omitempty"`
}

// Applied is the answer to an ApplyRequest. If the file has Errors, Code is
// api.CodeBadConfig and the cluster has not seen the file.
type Applied struct {
	api.RequestResult
	Changed  bool            `json:"changed"` // something is, or would be, different
	DryRun   bool            `json:"dry_run,omitempty"`
	Digest   string          `json:"digest,omitempty"`  // of the file
	Version  int             `json:"version,omitempty"` // of the file, once it is active
	Base     string          `json:"base,omitempty"`    // of the active configuration before
	Diff     []config.Change `json:"diff,omitempty"`    // in the configuration; Changes is what becomes of the groups
	Errors   problem.List    `json:"errors,omitempty"`
	Warnings problem.List    `json:"warnings,omitempty"`
	// Lines are the lines of the file that a command has changed; see editor.ChangedLines. The daemon leaves Lines
	// empty.
	Lines []string `json:"lines,omitempty"`
	// Withdrawn is what clients would lose, such as an export or a virtual IP. The caller must have that confirmed.
	Withdrawn []string `json:"withdrawn,omitempty"`
	// Redefined lists the resources that the file removes or defines differently, as GROUP/RESOURCE. The caller must
	// have the stop of any other running resource confirmed, unless its command names that resource; see package
	// bystander.
	Redefined []string `json:"redefined,omitempty"`
	// Objections are the reasons to refuse a valid file. Text has them too.
	Objections problem.List `json:"objections,omitempty"`
	// MissingDependencies lists the groups that some node cannot run at present. Until the file is in force, the list
	// covers only the node that checked the file.
	MissingDependencies problem.List `json:"missing_dependencies,omitempty"`
}

// Name returns how messages refer to the configuration: by its version, or by its digest while it has none.
func (a Applied) Name() string {
	if a.Version > 0 {
		return "configuration version " + strconv.Itoa(a.Version)
	}
	return "configuration " + a.Digest
}

// Reloaded is the answer to a reload.
type Reloaded struct {
	api.RequestResult
	Warnings problem.List `json:"warnings,omitempty"` // about the file
}

// Apply sends a configuration file to the daemon, which checks the file and, except in a dry run, applies the file on
// every node. The file is in force once the status has the file's Digest and nothing is Pending.
func (c *Client) Apply(ctx context.Context, a ApplyRequest) (Applied, error) {
	return call[Applied](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/config", a)
}

// Reload has the daemon put its own file in force. force allows a file that undoes a newer change, or withdraws
// something from clients.
func (c *Client) Reload(ctx context.Context, force bool) (Reloaded, error) {
	return call[Reloaded](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/reload?force="+strconv.FormatBool(force), nil)
}

// DiscardEdits replaces the file of the daemon's node by the active configuration.
func (c *Client) DiscardEdits(ctx context.Context) (api.RequestResult, error) {
	return call[api.RequestResult](ctx, c, wire.RequestTimeout, http.MethodDelete, "/v1/config/edits", nil)
}

// ConfigVersions returns the stored versions of the configuration, oldest first. The last is the active one.
func (c *Client) ConfigVersions(ctx context.Context) ([]api.ConfigVersion, error) {
	return call[[]api.ConfigVersion](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/config/versions", nil)
}

// Configuration returns the active configuration and the node's file.
func (c *Client) Configuration(ctx context.Context) (Configuration, error) {
	return call[Configuration](ctx, c, wire.QueryTimeout, http.MethodGet, "/v1/config", nil)
}

// Configuration is the cluster's configuration and this node's file.
type Configuration struct {
	Active config.Cluster `json:"active"`
	Digest string         `json:"digest"`         // of the source Active was read from
	Text   string         `json:"text,omitempty"` // of that source; empty if the source was heartbeat's files
	Source string         `json:"source"`         // this node's file, or the directory of Heartbeat's files
	// Version is the ApplyRequest.BaseVersion for an edit of Text or FileText; 0: unknown.
	Version int `json:"version,omitempty"`
	// Heartbeat is true if Source is a directory with ha.cf, haresources and authkeys.
	Heartbeat bool `json:"heartbeat,omitempty"`
	// File is the current content of Source, with defaults filled in like Active. If Source cannot be
	// read, File is nil and FileError has the reason.
	File      *config.Cluster `json:"file,omitempty"`
	FileError string          `json:"file_error,omitempty"`
	// FileState says how Source differs from the active configuration; empty if there is no difference.
	FileState api.FileState `json:"file_state,omitempty"`
	// FileBase is the digest of the configuration that Source is, or is an edit of.
	FileBase string `json:"file_base,omitempty"`
	// FileText is the text of Source if it differs from Text in comments and layout only; otherwise empty.
	FileText string `json:"file_text,omitempty"`
}
