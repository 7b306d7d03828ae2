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

// source is what a daemon runs with, apart from the configuration.
type source struct {
	Node     string
	Registry *agents.Registry
	keys     *key.Ring // the keys in use
	witness  bool      // a member cannot change between node and witness
}

// reading holds the configuration and the keys from this node's files.
type reading struct {
	*standard.Reading
	keys key.Keys
}

// files describes this node's files. check adds further validation. If it is nil, reading is
// lenient: the daemon must start even if an OCF agent's version differs from other nodes'.
func (s *settings) files(check func(*config.Cluster, config.Locate) (mistakes, warnings config.Problems)) standard.Source {
	return standard.Source{
		File: s.config, Heartbeat: s.heartbeat, SplitBrain: s.splitBrain != "", Node: cmp.Or(s.stored, s.node), RunDir: s.runDir,
		Programs: resources.Programs{Purpose: "meta-data"}, Lenient: check == nil, Check: check,
	}
}

// load reads and validates the files; see files.
func (s *settings) load(check func(*config.Cluster, config.Locate) (mistakes, warnings config.Problems)) (*reading, error) {
	r, err := s.files(check).Read()
	if err != nil {
		return nil, err
	}
	if err := r.CheckNode(); err != nil {
		return nil, finalError{err}
	}
	keys, err := s.readKeys()
	return &reading{Reading: r, keys: keys}, err
}

// readFile logs what is wrong with this node's file, and gives it to the core. digest is in force.
// The file's agents may hang, so a daemon that has started from its store does this on the side.
func (d *daemon) readFile(digest string) {
	r, err := d.settings.files(nil).Read()
	if err != nil {
		d.log.Error("this node runs with the configuration in its store, and its file cannot be used: haven configure diff",
			"error", firstMistake(err))
	}
	if r == nil {
		return
	}
	(&reading{Reading: r}).warn(d.log)
	if r.Loaded.Digest != digest && !r.Loaded.Cluster.IsWitness(d.source.Node) { // the status compares a witness's file
		d.log.Warn("this node runs with the configuration in its store, and its file has another one: haven configure diff",
			"store", digest, "file", r.Loaded.Digest)
	}
	d.inbox.put(protocol.FileRead{Config: r.Loaded.Cluster, Digest: r.Loaded.Digest})
}

// atStart lists the settings that are read only at startup and now differ from began.
// Most of them cannot change at all in a running cluster.
func (s *reading) atStart(began *config.Cluster) []string {
	now := &s.Loaded.Cluster
	var changed []string
	for _, c := range []struct {
		name string
		same bool
	}{
		{"cluster", now.Name == began.Name},
		{"port", now.Port == began.Port},
		{"realtime", now.Realtime == began.Realtime},
	} {
		if !c.same {
			changed = append(changed, c.name)
		}
	}
	return changed
}

// oneLine formats a problem and its remedy, if any, for the log.
func oneLine(p config.Problem) string {
	text := p.What
	if p.Fix != "" {
		text += "; " + p.Fix
	}
	return strings.Join(strings.Fields(text), " ")
}

// warn logs each warning about the files on one line.
func (s *reading) warn(log *slog.Logger) {
	for _, w := range s.Warnings {
		log.Warn(oneLine(w), "file", w.File, "line", w.Line)
	}
}
