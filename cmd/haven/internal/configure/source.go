package configure

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"

	"haven/agents/standard"
	"haven/cmd/haven/internal/cli"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/fencing"
	"haven/problem"
	"haven/resources"
)

// Source reads a configuration without a daemon, as havend does with the same options.
type Source struct {
	File        string
	Text        string // the content of File; if empty, File is read
	Heartbeat   string // directory of Heartbeat's three files; empty: the source is a haven.toml
	Node        string // this node's name; empty: the host's
	SplitBrain  string
	CheckAgents bool // validate fence devices against the local agents

	active *config.Cluster // the configuration that the source would replace, or nil
}

// checkFenceDevices validates the fence devices against this machine's fence agents.
func (s *Source) checkFenceDevices(c *config.Cluster, at config.Locate) (mistakes, warnings problem.List) {
	if !s.CheckAgents {
		return nil, nil
	}
	validate := fencing.Validator(context.Background(), resources.Programs{Purpose: "fencing"})
	return validate(c, at)
}

// addFlags adds --heartbeat, --node and --split-brain to cmd, and returns cmd.
func (s *Source) addFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().StringVar(&s.Heartbeat, "heartbeat", "",
		"read ha.cf, haresources and authkeys from this `directory` instead of a haven.toml")
	cmd.Flags().StringVar(&s.Node, "node", "", "read the configuration as the node with this `name` would (default: the host name)")
	cmd.Flags().StringVar(&s.SplitBrain, "split-brain", "",
		"with the `value` accepted, let Heartbeat's groups use storage without fencing")
	return cmd
}

// SelectFile validates the flags, and takes the file from the arguments. Without an argument it uses defaultFile.
func (s *Source) SelectFile(args []string, defaultFile string) error {
	switch {
	case s.Heartbeat != "" && len(args) > 0:
		return cli.Usagef("give either --heartbeat %s or the file %s, but not both", s.Heartbeat, args[0])
	case s.SplitBrain != "" && s.SplitBrain != "accepted":
		return cli.Usagef("--split-brain %q: the only valid value is accepted", s.SplitBrain)
	case s.SplitBrain != "" && s.Heartbeat == "":
		return cli.Usagef(`--split-brain needs --heartbeat; in a haven.toml, set split_brain = "accepted" in the group instead`)
	}
	s.File = defaultFile
	if len(args) == 1 {
		s.File = args[0]
	}
	return nil
}

// path names the source in messages.
func (s *Source) path() string {
	if s.Heartbeat != "" {
		return s.Heartbeat
	}
	return s.File
}

// Load reads the source and adds the defaults of this machine's agents. It returns mistakes as an
// error of type problem.List, possibly together with warnings.
func (s *Source) Load() (*haventoml.Loaded, problem.List, error) {
	r, err := s.Read()
	var warnings, mistakes problem.List
	if r != nil {
		warnings = r.Warnings
	}
	switch {
	case errors.As(err, &mistakes):
		return nil, warnings, mistakes
	case err != nil:
		return nil, warnings, cli.FileError(err)
	}
	if s.Node != "" && r.Node == "" {
		return nil, warnings, problem.List{{File: s.path(), Headline: "there is no node " + s.Node,
			Fix: "give --node the name of a node in this configuration", Code: config.Invalid, Level: problem.Crit}}
	}
	return r.Loaded, warnings, nil
}

// Read reads the source. It may return a partial result together with an error.
func (s *Source) Read() (*standard.Reading, error) {
	return standard.Source{
		File:       s.File,
		Heartbeat:  s.Heartbeat,
		SplitBrain: s.SplitBrain != "",
		Text:       s.Text,
		Node:       s.Node,
		RunDir:     filepath.Dir(control.DefaultSocket),
		Programs:   resources.Programs{Purpose: "meta-data"},
		Active:     s.active,
		Check:      s.checkFenceDevices,
	}.Read()
}
