package main

import (
	"cmp"
	"log/slog"
	"strings"

	"haven/agents"
	"haven/agents/standard"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/resources"
)

// identity holds what is fixed when the daemon starts: the node's name and role, its agents and its key ring.
type identity struct {
	node     string
	registry *agents.Registry
	keys     *key.Ring // the keys in use
	witness  bool      // a member cannot change between node and witness
}

// Files holds the configuration and the keys from this node's files.
type Files struct {
	*standard.Reading
	keys key.Keys
}

// ConfigSource describes this node's files. Reading is lenient: the daemon must start even if an OCF agent's
// version differs from other nodes'.
func (s *Settings) ConfigSource() standard.Source {
	return standard.Source{
		File: s.ConfigFile, Heartbeat: s.HeartbeatDir, SplitBrain: s.splitBrain != "", Node: cmp.Or(s.KnownNode, s.node), RunDir: s.runDir,
		Programs: resources.Programs{Purpose: "meta-data"}, Lenient: true,
	}
}

// load reads and validates the configuration and the keys.
func (s *Settings) load() (*Files, error) {
	r, err := s.ConfigSource().Read()
	if err != nil {
		return nil, err
	}
	if err := r.CheckNode(); err != nil {
		return nil, PermanentError{Err: err}
	}
	keys, err := s.readKeys()
	return &Files{Reading: r, keys: keys}, err
}

// readFile logs what is wrong with this node's file, and gives it to the core. digest is in force.
// The file's agents may hang, so a daemon that has started from its store does this in the background.
func (d *daemon) readFile(digest string) {
	r, err := d.settings.ConfigSource().Read()
	if err != nil {
		d.log.Error("this node runs with the configuration in its store, and its file cannot be used: haven configure diff",
			"error", FirstError(err))
	}
	if r == nil {
		return
	}
	logWarnings(d.log, r.Warnings)
	if r.Loaded.Digest != digest && !r.Loaded.Cluster.IsWitness(d.self.node) { // the status compares a witness's file
		d.log.Warn("this node runs with the configuration in its store, and its file has another one: haven configure diff",
			"store", digest, "file", r.Loaded.Digest)
	}
	d.inbox.put(protocol.FileRead{Config: r.Loaded.Cluster, Digest: r.Loaded.Digest})
}

// SettingsNeedingRestart lists the settings that are read only at startup and now differ from initial.
// Most of them cannot change at all in a running cluster.
func (s *Files) SettingsNeedingRestart(initial *config.Cluster) []string {
	now := &s.Loaded.Cluster
	var changed []string
	if now.Name != initial.Name {
		changed = append(changed, "cluster")
	}
	if now.Port != initial.Port {
		changed = append(changed, "port")
	}
	if now.Realtime != initial.Realtime {
		changed = append(changed, "realtime")
	}
	return changed
}

// oneLine formats a problem and its fix, if any, for the log.
func oneLine(p config.Problem) string {
	text := p.What
	if p.Fix != "" {
		text += "; " + p.Fix
	}
	return strings.Join(strings.Fields(text), " ")
}

// logWarnings logs each warning about a file on one line.
func logWarnings(log *slog.Logger, warnings config.Problems) {
	for _, w := range warnings {
		log.Warn(oneLine(w), "file", w.File, "line", w.Line)
	}
}
