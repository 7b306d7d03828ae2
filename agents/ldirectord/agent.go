// Package ldirectord is the agent for ldirectord::FILE, the directors that an ldirectord.cf
// describes, as under Heartbeat. Each node reads its own copy of the file. Package director
// maintains the table and checks the servers.
package ldirectord

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/agents/ipvs"
	table "haven/agents/ipvs/director/ipvs"
	"haven/config"
	"haven/config/ldirectord"
	"haven/internal/diag"
	"haven/internal/safefile"
	"haven/problem"
)

// Agent activates the directors of an ldirectord.cf. Directors is nil outside the daemon.
type Agent struct {
	Directors ipvs.Directors
	// Dir is searched for the files: /etc/ha.d, or the directory of --heartbeat.
	Dir string
	// Script finds a script named ldirectord in resource.d, which is used as under Heartbeat if
	// the configuration file is missing. It may be nil.
	Script func() (agents.Agent, bool)
}

var (
	_ agents.Agent          = (*Agent)(nil)
	_ agents.DirectorReader = (*Agent)(nil)
	_ agents.Diagnoser      = (*Agent)(nil)
)

// Metadata describes the agent. It uses the timing of scripts, because some node may fall back to a script.
func (*Agent) Metadata(config.Resource) agents.Metadata {
	return agents.Metadata{
		Name:     config.LdirectordAgent,
		Summary:  "IPVS directors defined in an ldirectord.cf",
		Usage:    "ldirectord[::FILE]",
		Provides: config.ProvidesNothing,
		Params: []agents.Param{{Name: "file", Default: "ldirectord.cf", Doc: "a file in /etc/ha.d or /etc/ha.d/conf, " +
			"or a path; as an argument: ldirectord::FILE"}},
		Timing:      agents.ScriptTiming,
		NoRehearsal: true,
	}
}

// ReadDirectors implements agents.DirectorReader.
func (a *Agent) ReadDirectors(r config.Resource) []config.Director {
	path, _ := a.Path(r) // without a path, Load fails
	file, err := ldirectord.Load(path, nil)
	if err != nil {
		return nil
	}
	return file.Directors
}

// fileName returns the file name as written in the definition; empty for the default.
func fileName(r config.Resource) string {
	if len(r.Args) > 0 {
		return r.Args[0]
	}
	return r.Params["file"]
}

// Path locates the resource's file. The error wraps fs.ErrNotExist if there is none.
func (a *Agent) Path(r config.Resource) (string, error) { return ldirectord.Find(a.Dir, fileName(r)) }

// ExpectedPath returns the first path that is searched for the resource's file.
func (a *Agent) ExpectedPath(r config.Resource) string {
	name := cmp.Or(fileName(r), ldirectord.DefaultName)
	dir := cmp.Or(a.Dir, ldirectord.Dir)
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(dir, name)
}

// Check allows at most one argument.
func (*Agent) Check(r config.Resource) error {
	if len(r.Args) > 1 {
		return diag.Errorf("%s takes one argument, the name of a file: ldirectord::www.cf", r.Name)
	}
	return nil
}

// fallback returns the script to use if the file is missing.
func (a *Agent) fallback(r config.Resource) (agents.Agent, bool) {
	if _, err := a.Path(r); !errors.Is(err, fs.ErrNotExist) || a.Script == nil {
		return nil, false
	}
	return a.Script()
}

// Diagnose reports a file that is missing, invalid or writable by another user, a kernel without IPVS, missing
// programs, and scripts that change the IPVS table.
func (a *Agent) Diagnose(ctx context.Context, c *agents.Call) []problem.Problem {
	if s, ok := a.fallback(c.Resource); ok {
		return agents.Diagnose(ctx, s, c)
	}
	missing := table.MissingSupport()
	path, err := a.Path(c.Resource)
	exists := err == nil
	if exists {
		err = safefile.CheckProtected(path)
	}
	if err != nil && !c.MayProvide(a.ExpectedPath(c.Resource)) {
		missing = err.Error()
	}
	found := agents.Finding(agents.MissingPrerequisite, missing)
	if !exists || c.Cluster == nil {
		return found
	}
	return slices.Concat(found, fileProblems(path), ipvs.ScriptWarnings(c))
}

// fileProblems returns the problems of an ldirectord.cf and the files that it refers to.
func fileProblems(path string) (found []problem.Problem) {
	f, err := ldirectord.Load(path, nil)
	if err != nil {
		return []problem.Problem{agents.Rejection(err)}
	}
	for _, w := range f.Warnings {
		found = append(found, agents.Warningf(w.Headline, "%s:%d: %s", w.File, w.Line, agents.Describe(w)))
	}
	return append(found, ipvs.MissingFiles(f.Directors...)...)
}

// Start makes this node the active director.
func (a *Agent) Start(ctx context.Context, c *agents.Call) agents.Report {
	if s, ok := a.fallback(c.Resource); ok {
		return s.Start(ctx, c)
	}
	return ipvs.Start(ctx, a.Directors, c)
}

// Stop deactivates the director, even if its file was removed after the start.
func (a *Agent) Stop(ctx context.Context, c *agents.Call) agents.Report {
	report := ipvs.Stop(ctx, a.Directors, c)
	if s, ok := a.fallback(c.Resource); ok && (a.Directors == nil || report.Outcome == agents.Stopped) {
		return s.Stop(ctx, c)
	}
	return report
}

// Monitor reports whether the director is active on this node.
func (a *Agent) Monitor(ctx context.Context, c *agents.Call) agents.Report {
	s, ok := a.fallback(c.Resource)
	if !ok {
		return ipvs.Monitor(ctx, a.Directors, c)
	}
	if a.Directors == nil {
		return s.Monitor(ctx, c)
	}
	native := ipvs.Monitor(ctx, a.Directors, c)
	if native.Outcome == agents.Running {
		return native
	}
	script := s.Monitor(ctx, c)
	if native.Outcome == agents.Failed && script.Outcome.SeemsStopped() {
		return native // the script knows nothing of a director that was started while its file existed
	}
	return script
}
