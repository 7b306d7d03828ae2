package configurator

import (
	"context"
	"log/slog"

	"haven/agents"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configfile"
	"haven/control"
	"haven/membership/peers"
	"haven/problem"
)

// ConfigVersions returns the stored versions of the configuration, oldest first.
func (cf *Configurator) ConfigVersions() ([]api.ConfigVersion, error) {
	versions := cf.File.Active().Versions
	switch {
	case cf.Witness:
		return nil, control.Errorf(api.CodeNoPermission, "a witness does not store the configuration history: run this command on another node")
	case len(versions) == 0:
		return nil, control.Errorf(api.CodeNoCoordinator, "this node has not joined the cluster yet, so it has no configuration history")
	}
	return versions, nil
}

// DiscardEdits replaces this node's file by the active configuration.
func (cf *Configurator) DiscardEdits(ctx context.Context) (api.RequestResult, error) {
	backup, err := cf.File.Discard(ctx)
	if err != nil {
		return api.RequestResult{}, control.Errorf(api.CodeError, "failed to replace the configuration file on %s: %v", cf.Node, err)
	}
	text := "the configuration file on " + cf.Node + " matches the active configuration"
	if backup != "" {
		text += "; the discarded edits are in " + backup
	}
	return api.RequestResult{Text: text}, nil
}

// MethodRepair has the node replace its file if the file is missing or an earlier configuration.
const MethodRepair peers.Method[peers.Nothing, peers.Nothing] = peers.NameRepair

// HandleRepair handles MethodRepair.
func (cf *Configurator) HandleRepair(ctx context.Context, _ peers.Request[peers.Nothing]) (peers.Nothing, error) {
	cf.File.Repair(ctx)
	return peers.Nothing{}, nil
}

// Configuration returns the active configuration, and the one in this node's file.
func (cf *Configurator) Configuration(ctx context.Context) (control.Configuration, error) {
	known := cf.File.Active()    // first, so that no text below is older than its version
	base, _ := cf.File.Base(ctx) // this also notices an edit of a moment ago; a disk that hangs leaves the base unknown
	f := cf.Published.Active()
	c := control.Configuration{Active: f.Config, Digest: f.Digest, Source: cf.Settings.ConfigFile, FileBase: base}
	c.Version = api.VersionOf(known.Versions, known.Digest)
	c.FileState = cf.File.Status().State
	in := cf.File.Active()
	if in.Public {
		c.Digest = in.Digest
	}
	if in.Digest == c.Digest {
		c.Text = in.Text
	}
	if cf.Settings.HeartbeatDir != "" {
		c.Source = cf.Settings.HeartbeatDir
		c.Heartbeat = true
	}

	src, err := cf.Settings.Load()
	if err != nil {
		c.FileError = err.Error()
		return c, nil //nolint:nilerr // a broken file is part of the answer
	}
	c.File = &src.Loaded.Cluster
	if configfile.DigestFor(src.Loaded, cf.Node) == c.Digest {
		c.File = &f.Config // includes the defaults filled in when the file was applied
		if text := src.Loaded.Source.Text; text != c.Text && c.FileState != api.FileUnwritten {
			c.FileText = text
		}
	}
	return c, nil
}

// ReadFile logs what is wrong with this node's file, and returns the file's configuration for the core, or nil. digest
// identifies the active configuration. The file's agents may hang, so a daemon that has started from its store calls
// this in the background.
func (cf *Configurator) ReadFile(digest string) *protocol.FileRead {
	r, err := cf.Settings.ConfigSource().Read()
	if err != nil {
		cf.Log.Error("the configuration file is invalid, so this node is using the stored configuration: see haven configure diff",
			"error", configfile.FirstError(err))
	}
	if r == nil {
		return nil
	}
	LogWarnings(cf.Log, r.Warnings)
	if r.Loaded.Digest != digest && !r.Loaded.Cluster.IsWitness(cf.Node) { // the status compares a witness's file
		cf.Log.Warn("the configuration file differs from the stored configuration, which this node is using: see haven configure diff",
			"store", digest, "file", r.Loaded.Digest)
	}
	return &protocol.FileRead{Config: r.Loaded.Cluster, Digest: r.Loaded.Digest}
}

// LogWarnings logs each warning about a file on one line.
func LogWarnings(log *slog.Logger, warnings problem.List) {
	for _, w := range warnings {
		log.Warn(agents.Describe(w), "file", w.File, "line", w.Line)
	}
}
