package daemon

import (
	"log/slog"

	"haven/agents"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configfile"
	"haven/problem"
)

// readFile logs what is wrong with this node's file, and passes the file's configuration to the core. digest identifies
// the active configuration. The file's agents may hang, so a daemon that has started from its store does this in the
// background.
func (d *daemon) readFile(digest string) {
	r, err := d.settings.ConfigSource().Read()
	if err != nil {
		d.log.Error("the configuration file is invalid, so this node is using the stored configuration: see haven configure diff",
			"error", configfile.FirstError(err))
	}
	if r == nil {
		return
	}
	logWarnings(d.log, r.Warnings)
	if r.Loaded.Digest != digest && !r.Loaded.Cluster.IsWitness(d.self.node) { // the status compares a witness's file
		d.log.Warn("the configuration file differs from the stored configuration, which this node is using: see haven configure diff",
			"store", digest, "file", r.Loaded.Digest)
	}
	d.inbox.put(protocol.FileRead{Config: r.Loaded.Cluster, Digest: r.Loaded.Digest})
}

// logWarnings logs each warning about a file on one line.
func logWarnings(log *slog.Logger, warnings problem.List) {
	for _, w := range warnings {
		log.Warn(agents.Describe(w), "file", w.File, "line", w.Line)
	}
}
