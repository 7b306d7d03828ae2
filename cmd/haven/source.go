package main

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/fencing"
	"haven/resources"
)

// source reads a configuration without a daemon, as havend does with the same options.
type source struct {
	file        string
	text        string // the content of file; empty: it is read
	heartbeat   string // directory of Heartbeat's three files; empty: the source is a haven.toml
	node        string // this node's name; empty: the host's
	splitBrain  string
	CheckAgents bool // validate fence devices against the local agents
}

// checkFenceDevices validates the fence devices against this machine's fence agents.
func (s *source) checkFenceDevices(c *config.Cluster, at config.Locate) (mistakes, warnings config.Problems) {
	if !s.CheckAgents {
		return nil, nil
	}
	p := fencing.Programs{Runner: resources.Programs{Purpose: "fencing"}}
	return p.Check(context.Background(), c, at)
}

// addFlags adds --heartbeat, --node and --split-brain to cmd, and returns cmd.
func (s *source) addFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&s.heartbeat, "heartbeat", "", "read ha.cf, haresources and authkeys in this directory instead of a file")
	s.AddHeartbeatFlags(cmd)
	return cmd
}

// AddHeartbeatFlags adds the flags for settings that Heartbeat's files cannot express.
func (s *source) AddHeartbeatFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.node, "node", "", "this node's name (default: the host's)")
	cmd.Flags().StringVar(&s.splitBrain, "split-brain", "", `"accepted": heartbeat's groups with storage may run without fencing`)
}

// SelectFile validates the flags, and takes the file from the arguments. Without one it uses defaultFile.
func (s *source) SelectFile(args []string, defaultFile string) error {
	switch {
	case s.heartbeat != "" && len(args) > 0:
		return Usagef("--heartbeat %s or the file %s: one of the two", s.heartbeat, args[0])
	case s.splitBrain != "" && s.splitBrain != "accepted":
		return Usagef("--split-brain %q: the only valid value is accepted", s.splitBrain)
	case s.splitBrain != "" && s.heartbeat == "":
		return Usagef(`--split-brain needs --heartbeat; a haven.toml says split_brain = "accepted" in the group`)
	}
	s.file = defaultFile
	if len(args) == 1 {
		s.file = args[0]
	}
	return nil
}

// path names the source in messages.
func (s *source) path() string {
	if s.heartbeat != "" {
		return s.heartbeat
	}
	return s.file
}

// load reads the source and adds the defaults of this machine's agents. It returns mistakes as an
// error of type config.Problems, possibly together with warnings.
func (s *source) load() (*haventoml.Loaded, config.Problems, error) {
	r, err := s.read()
	var warnings, mistakes config.Problems
	if r != nil {
		warnings = r.Warnings
	}
	switch {
	case errors.As(err, &mistakes):
		return nil, warnings, mistakes
	case err != nil:
		return nil, warnings, FileError(err)
	}
	if s.node != "" && r.Node == "" {
		return nil, warnings, config.Problems{{Place: config.Place{File: s.path()}, What: "there is no node " + s.node, Fix: "--node with one of its nodes"}}
	}
	return r.Loaded, warnings, nil
}

// read reads the source. It may return a partial result together with an error.
func (s *source) read() (*standard.Reading, error) {
	return standard.Source{File: s.file, Heartbeat: s.heartbeat, SplitBrain: s.splitBrain != "", Text: s.text, Node: s.node,
		RunDir: filepath.Dir(control.DefaultSocket), Programs: resources.Programs{Purpose: "meta-data"}, Check: s.checkFenceDevices}.Read()
}
