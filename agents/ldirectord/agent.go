// Package ldirectord is the agent of a director that an ldirectord.cf describes:
// a word ldirectord::FILE in a group's line, as under Heartbeat. The file is this
// node's own and read in place; package director keeps the table and checks the
// servers.
package ldirectord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/agents/ipvs"
	"haven/config"
	"haven/config/ldirectord"
	table "haven/director/ipvs"
)

// Agent is the agent.
type Agent struct {
	Directors ipvs.Directors
	// Dir is where files are looked for: /etc/ha.d, or the directory of --heartbeat.
	Dir string
	// Script finds a script named ldirectord in resource.d: it serves as under
	// Heartbeat where there is no file for the native agent. Nil: there is none.
	Script func() (agents.Agent, bool)
}

var (
	_ agents.Agent     = (*Agent)(nil)
	_ agents.Validator = (*Agent)(nil)
	_ agents.Needer    = (*Agent)(nil)
	_ agents.Verifier  = (*Agent)(nil)
)

// Metadata describes the agent. Its timing is that of a script, which may serve in
// its place on some node.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:    "ldirectord",
		Summary: "directors that an ldirectord.cf describes",
		Usage:   "ldirectord[::FILE]",
		Params:  []agents.Param{{Name: "file", Default: "ldirectord.cf", Doc: "in /etc/ha.d, in its conf, or a path; as an argument: ldirectord::FILE"}},
		Timing:  agents.ScriptTiming,
	}
}

// File is the name of the file that a resource stands for.
func File(r config.Resource) string {
	if len(r.Args) > 0 {
		return r.Args[0]
	}
	return r.Params["file"]
}

// Path is where the resource's file is.
func (a *Agent) Path(r config.Resource) (string, error) { return ldirectord.Find(a.Dir, File(r)) }

// Expected is where the resource's file is looked for first.
func (a *Agent) Expected(r config.Resource) string {
	name, dir := cmp.Or(File(r), ldirectord.DefaultName), cmp.Or(a.Dir, ldirectord.Dir)
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}

// Check says what is wrong with the word.
func (*Agent) Check(r config.Resource) error {
	if len(r.Args) > 1 {
		return fmt.Errorf("%s takes one argument, the name of a file: ldirectord::www.cf", r.Name)
	}
	return nil
}

// instead is the script that serves where there is no file.
func (a *Agent) instead(r config.Resource) (agents.Agent, bool) {
	if _, err := a.Path(r); !errors.Is(err, fs.ErrNotExist) || a.Script == nil {
		return nil, false
	}
	return a.Script()
}

// Lacks says that this node has no such file.
func (a *Agent) Lacks(ctx context.Context, c *agents.Call) string {
	if s, ok := a.instead(c.Resource); ok {
		return agents.Lacks(ctx, s, c)
	}
	if _, err := a.Path(c.Resource); err != nil && !c.Brings(a.Expected(c.Resource)) {
		return err.Error()
	}
	return table.Lacks()
}

// Suits says what is wrong with this node's file.
func (a *Agent) Validate(r config.Resource) error {
	path, err := a.Path(r)
	if err != nil {
		return nil // Lacks says it
	}
	_, err = ldirectord.Load(path, nil)
	return err
}

// Verify has the warnings of the file, and looks for programs that are not here, and for
// what would change the table behind Haven's back.
func (a *Agent) Verify(_ *config.Cluster, g *config.Group, i int) []string {
	var texts []string
	if path, err := a.Path(g.Resources[i]); err == nil {
		if f, err := ldirectord.Load(path, nil); err == nil {
			for _, w := range f.Warnings {
				text := fmt.Sprintf("%s:%d: %s", w.File, w.Line, w.What)
				if w.Fix != "" {
					text += "; " + w.Fix
				}
				texts = append(texts, text)
			}
			for i := range f.Directors {
				for _, text := range ipvs.Missing(&f.Directors[i]) {
					if !slices.Contains(texts, text) { // several services have the same check
						texts = append(texts, text)
					}
				}
			}
		}
		texts = append(texts, agents.TableRewriters(g, i)...)
	}
	return texts
}

// Start makes this node the active one.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	if s, ok := a.instead(c.Resource); ok {
		return s.Start(ctx, c)
	}
	return ipvs.Start(ctx, a.Directors, c)
}

// Stop makes it no longer that. A file that has gone since the start has not taken
// the director with it.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	report := ipvs.Stop(ctx, a.Directors, c)
	if s, ok := a.instead(c.Resource); ok && (a.Directors == nil || report.Outcome == agents.Stopped) {
		return s.Stop(ctx, c)
	}
	return report
}

// Monitor says whether it is.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	s, ok := a.instead(c.Resource)
	if !ok {
		return ipvs.Monitor(ctx, a.Directors, c)
	}
	if a.Directors != nil {
		if running, complaint, err := a.Directors.Monitor(ctx, c.Group, c.Resource.Name, c.Probe); err == nil && running {
			return agents.Report{Outcome: agents.Running, Reason: complaint}
		}
	}
	return s.Monitor(ctx, c)
}
