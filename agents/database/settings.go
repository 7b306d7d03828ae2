package database

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/internal/phrase"
	"haven/internal/process"
	"haven/internal/safefile"
	"haven/problem"
)

// verifyTimeout limits the verification of one server's settings.
const verifyTimeout = 5 * time.Second

// openLocal opens this node's server of a group, for work that needs no daemon.
func (a *Agent) openLocal(c *config.Cluster, group string, r config.Resource) (definition, Unit, Server, error) {
	def, err := a.parseDefinition(r)
	if err != nil {
		return def, nil, nil, err
	}
	unit, _ := a.Unit(def.unit) // parseDefinition has validated the name
	return def, unit, a.open(def, peers(c, group), unit, func() string { return "" }, nil), nil
}

// review warns of each unsuitable setting of this node's server, with the line that fixes the setting. Everything that
// haven database prepare fixes is combined into one warning.
func (a *Agent) review(ctx context.Context, c *agents.Call) (warnings []problem.Problem) {
	if a.Runner == nil || !slices.Contains(c.Definition.Nodes, a.Node) {
		return nil
	}
	def, unit, server, err := a.openLocal(c.Cluster, c.Group, c.Resource)
	if err != nil {
		return nil
	}
	defer closeServer(server)
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()

	settings, err := blocking.Call(ctx, server.Settings)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		warnings = append(warnings, agents.Warningf("settings", "the settings of %s cannot be read: %v", def.unit, err))
	}
	for _, s := range settings {
		if s.Line == "" {
			warnings = append(warnings, agents.Warningf(s.Reason, "%s", s))
		}
	}

	todo := describeFixes(settings)
	if enabled, _ := unit.Enabled(ctx); enabled { // no warning if systemd does not respond
		todo = append(todo, "disable the start of "+def.unit+" at boot, because Haven starts it")
	}
	if len(todo) > 0 {
		warnings = append(warnings, agents.Warningf("prepare", "run haven database prepare %s, which makes these changes: %s",
			phrase.Shell(c.Group), strings.Join(todo, "; ")))
	}
	return warnings
}

// fixableSettings returns the settings that Prepare can fix.
func fixableSettings(settings []Setting) []Setting {
	return slices.DeleteFunc(slices.Clone(settings), func(s Setting) bool { return s.Line == "" })
}

// describeFixes describes what Prepare would write. A fresh server needs many lines, so more than two are grouped
// by file and listed without their reasons.
func describeFixes(settings []Setting) (todo []string) {
	settings = fixableSettings(settings)
	if len(settings) <= 2 {
		for _, s := range settings {
			todo = append(todo, s.describeFix()+" ("+s.Reason+")")
		}
		return todo
	}

	for i := 0; i < len(settings); i++ {
		s := settings[i]
		for i+1 < len(settings) && settings[i+1].File == s.File {
			i++
			s.Line = strings.TrimSpace(s.Line) + "\n" + settings[i].Line
		}
		todo = append(todo, s.describeFix())
	}
	return todo
}

// describeFix says what to write where.
func (s Setting) describeFix() string {
	if s.Replace {
		return fmt.Sprintf("make `%s` the only line of %s", s.Line, s.File)
	}
	return fmt.Sprintf("add `%s` to %s", strings.ReplaceAll(strings.TrimSpace(s.Line), "\n", "`, `"), s.File)
}

// String says what is wrong, and what to write where.
func (s Setting) String() string {
	switch {
	case s.Line != "":
		return s.Reason + ": " + s.describeFix()
	case s.Fix != "":
		return s.Reason + "; " + s.Fix
	case s.File != "":
		return fmt.Sprintf("%s: see %s", s.Reason, s.File)
	}
	return s.Reason
}

// PrepareResult is the result of Prepare.
type PrepareResult struct {
	Unit     string
	Written  []Setting
	Manual   []Setting // the operator must fix these
	Disabled bool      // the unit was started at boot
	Restart  bool      // the server runs, and needs a restart for what has been written
}

// Prepare configures this node's server of a group for failover: it writes the lines that review names, and keeps the
// unit from starting at boot. It needs no daemon, and restarts nothing.
func (a *Agent) Prepare(ctx context.Context, c *config.Cluster, g *config.Group) (PrepareResult, error) {
	return a.prepare(ctx, c, g, false)
}

// PreviewPrepare returns what Prepare would do, and changes nothing. It misses a line that turns out to be needed only
// after another line has been written.
func (a *Agent) PreviewPrepare(ctx context.Context, c *config.Cluster, g *config.Group) (PrepareResult, error) {
	return a.prepare(ctx, c, g, true)
}

func (a *Agent) prepare(ctx context.Context, c *config.Cluster, g *config.Group, dryRun bool) (p PrepareResult, err error) {
	r, _ := g.Database()
	def, unit, server, err := a.openLocal(c, g.Name, r)
	if err != nil {
		return p, err
	}
	defer closeServer(server)
	p.Unit = def.unit
	if !slices.Contains(g.Nodes, a.Node) {
		return p, diag.Errorf("group %s is not running on this node", g.Name)
	}
	if reason := unit.MissingPrerequisite(ctx); reason != "" {
		return p, diag.New(reason)
	}
	if err := a.newDatabase(def, r).identify(ctx); err != nil {
		return p, err
	}

	limit, needsLimit, err := a.limitNetworks(ctx, c, g.Name, def.unit, server, dryRun)
	if err == nil && needsLimit {
		err = p.write(limit, dryRun)
	}
	if err != nil {
		return p, err
	}
	if err := p.fixSettings(ctx, server, dryRun); err != nil {
		return p, err
	}
	if reloader, ok := server.(Reloader); ok && len(p.Written) > 0 && !dryRun {
		if err := reloader.Reload(ctx); err != nil {
			return p, diag.Errorf("reload the settings of %s: %w", p.Unit, err)
		}
	}
	p.Disabled, err = unit.Enabled(ctx)
	if p.Disabled && !dryRun { // this also runs the generators, which have read the old files
		err = runProgram(ctx, a.Runner, "systemctl", "disable", def.unit)
	}
	if err != nil {
		return p, err
	}
	pid, err := unit.PID(ctx)
	p.Restart = pid != 0 && slices.ContainsFunc(p.Written, func(s Setting) bool { return s.Restart })
	return p, err
}

// fixSettings fixes the settings. One line may uncover the need for another, but none is written twice.
func (p *PrepareResult) fixSettings(ctx context.Context, server Server, dryRun bool) error {
	for {
		settings, err := server.Settings(ctx)
		if err != nil {
			return diag.Errorf("read the settings of %s: %w", p.Unit, err)
		}
		written := len(p.Written)
		p.Manual = nil
		for _, s := range settings {
			if s.Line == "" && s.Code == replication.Advisory { // a review mentions the setting, but the server is prepared
				continue
			}
			alreadyWritten := slices.ContainsFunc(p.Written, func(w Setting) bool {
				return w.File == s.File && w.Line == s.Line
			})
			if s.Line == "" || alreadyWritten {
				p.Manual = append(p.Manual, s)
				continue
			}
			if err := p.write(s, dryRun); err != nil {
				return err
			}
		}
		if dryRun || len(p.Written) == written {
			return nil
		}
	}
}

// write writes a setting unless dryRun is set, and adds it to the result.
func (p *PrepareResult) write(s Setting, dryRun bool) error {
	if !dryRun {
		if err := s.write(); err != nil {
			return err
		}
	}
	p.Written = append(p.Written, s)
	return nil
}

// writeCertificateSetting makes the one change of Prepare that gives a server a certificate, if the server has none.
func writeCertificateSetting(ctx context.Context, server Server) error {
	settings, err := server.Settings(ctx)
	if err != nil || !slices.ContainsFunc(settings, Setting.addsCertificate) {
		return err
	}
	for _, s := range settings {
		if !s.Preamble && !s.addsCertificate() {
			continue
		}
		if err := s.write(); err != nil {
			return err
		}
	}
	return nil
}

// write writes the line and syncs the file. The server must be able to read a new file, whatever the umask.
func (s Setting) write() error {
	if s.addsCertificate() {
		if err := s.CreateCertificate(); err != nil {
			return diag.Errorf("cannot create a TLS certificate for the server: %w", err)
		}
	}
	path := s.File
	line := s.Line
	// The server's user may own a link to its data directory. That must not lead root to one of root's directories.
	if dir := datadir.RealPath(filepath.Dir(path)); !datadir.IsOwnedByRoot(dir) {
		path = filepath.Join(dir, filepath.Base(path))
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := safefile.Open(path, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if s.Replace {
		if err := f.Truncate(0); err != nil {
			return err
		}
	}
	old, err := io.ReadAll(f)
	if err == nil && len(old) == 0 {
		err = f.Chmod(0o644)
	} else if err == nil && old[len(old)-1] != '\n' {
		line = "\n" + line
	}
	if err == nil {
		_, err = f.WriteString(strings.TrimRight(line, "\n") + "\n")
	}
	return errors.Join(err, f.Sync())
}

// RestartUnit restarts a server that no cluster runs yet.
func (a *Agent) RestartUnit(ctx context.Context, unit string) error {
	return runProgram(ctx, a.Runner, "systemctl", "restart", unit)
}

// runProgram looks up a system program and runs it.
func runProgram(ctx context.Context, runner process.Runner, program string, args ...string) error {
	path := process.Find(program)
	if path == "" {
		return diag.Errorf("executable %s not found", program)
	}
	_, err := process.RunChecked(ctx, runner, process.Command{Path: path, Args: args})
	return err
}
