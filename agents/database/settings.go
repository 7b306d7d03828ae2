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

	"haven/cluster/replication"
	"haven/config"
	"haven/internal/safefile"
)

// verifyTime limits the verification of one server's settings.
const verifyTime = 5 * time.Second

// local opens this node's server of a group, for work that needs no daemon.
func (a *Agent) local(c *config.Cluster, group string, r config.Resource) (definition, Unit, Server, error) {
	def, err := a.define(r)
	if err != nil {
		return def, nil, nil, err
	}
	unit, _ := a.Unit(def.unit) // parseDefinition has validated the name
	return def, unit, a.open(def, peers(c, group), unit, func() string { return "" }), nil
}

// Verify warns of each unsuitable setting of this node's server, with the line that fixes it. Everything that
// haven database prepare fixes is combined into one warning.
func (a *Agent) Verify(c *config.Cluster, g *config.Group, i int) (warnings []string) {
	def, unit, server, err := a.local(c, g.Name, g.Resources[i])
	if err != nil {
		return nil
	}
	defer closeServer(server)
	ctx, cancel := context.WithTimeout(context.Background(), verifyTime)
	defer cancel()
	if a.Runner == nil || !slices.Contains(g.Nodes, a.Node) || unit.Lacks(ctx) != "" {
		return nil
	}

	settings, err := abandon(ctx, server.Settings)
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		warnings = append(warnings, fmt.Sprintf("the settings of %s cannot be read: %v", def.unit, err))
	}
	for _, s := range settings {
		if s.Line == "" {
			warnings = append(warnings, s.String())
		}
	}

	todo := describeWritable(settings)
	if enabled, _ := unit.Enabled(ctx); enabled { // no warning if systemd does not respond
		todo = append(todo, "systemctl disable "+def.unit+", or it starts before the cluster knows its role")
	}
	if len(todo) > 0 {
		warnings = append(warnings, fmt.Sprintf("run haven database prepare %s, which does this: %s", g.Name, strings.Join(todo, "; ")))
	}
	return warnings
}

// writable returns the settings that Prepare can fix.
func writable(settings []Setting) []Setting {
	return slices.DeleteFunc(slices.Clone(settings), func(s Setting) bool { return s.Line == "" })
}

// describeWritable describes what Prepare would write. A fresh server needs many lines, so more than two are grouped
// by file and listed without their reasons.
func describeWritable(settings []Setting) (todo []string) {
	settings = writable(settings)
	if len(settings) <= 2 {
		for _, s := range settings {
			todo = append(todo, s.change()+" ("+s.Why+")")
		}
		return todo
	}

	for i := 0; i < len(settings); i++ {
		s := settings[i]
		for i+1 < len(settings) && settings[i+1].File == s.File {
			i++
			s.Line = strings.TrimSpace(s.Line) + "\n" + settings[i].Line
		}
		todo = append(todo, s.change())
	}
	return todo
}

// change says what to write where.
func (s Setting) change() string {
	if s.Replace {
		return fmt.Sprintf("make `%s` the only line of %s", s.Line, s.File)
	}
	return fmt.Sprintf("add `%s` to %s", strings.ReplaceAll(strings.TrimSpace(s.Line), "\n", "`, `"), s.File)
}

// String says what is wrong, and what to write where.
func (s Setting) String() string {
	switch {
	case s.Line != "":
		return s.Why + ": " + s.change()
	case s.File != "":
		return fmt.Sprintf("%s: see %s", s.Why, s.File)
	}
	return s.Why
}

// verifyEvery is the time between two verifications while the settings are correct.
const verifyEvery = time.Minute

// verifySettings notes whether the server needs haven database prepare. A replica can be in sync without that, and
// still be useless after a failover, as when it listens only on loopback.
func (rc *reconciler) verifySettings(ctx context.Context) {
	interval := verifyEvery
	if rc.unfit != "" {
		interval = stepEvery / 2
	}
	if time.Since(rc.verified) <= interval || !rc.replicates() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	settings, err := abandon(ctx, rc.server().Settings)
	rc.verified = time.Now()
	if err != nil {
		return
	}

	rc.unfit = ""
	settings = writable(settings)
	if len(settings) == 1 {
		rc.unfit = settings[0].Why
	} else if len(settings) > 1 {
		rc.unfit = "its settings are not fit for a failover"
	}
	rc.tell()
}

// replicates reports whether the server runs as the primary, or is to be its replica.
func (rc *reconciler) replicates() bool {
	role := rc.report.Role
	if rc.task.Duty == replication.Follow {
		return role == replication.RoleReplica || role == replication.RoleDetached
	}
	return rc.task.Duty == replication.Lead && role == replication.RolePrimary
}

// doubtSettings discards a finding that may be stale: prepare and copy fix the settings just before a restart.
func (rc *reconciler) doubtSettings() {
	if rc.unfit != "" {
		rc.unfit = ""
		rc.verified = time.Time{}
	}
}

// Prepared is the result of Prepare.
type Prepared struct {
	Unit     string
	Written  []Setting
	Left     []Setting // the operator must fix these
	Disabled bool      // the unit was started at boot
	Restart  bool      // the server runs, and needs a restart for what has been written
}

// Fit configures this node's server of a group for failover: it writes the lines that Verify names, and keeps the
// unit from starting at boot. It needs no daemon, and restarts nothing.
func (a *Agent) Fit(ctx context.Context, c *config.Cluster, g *config.Group) (p Prepared, err error) {
	r, _ := g.Database()
	def, unit, server, err := a.local(c, g.Name, r)
	if err != nil {
		return p, err
	}
	defer closeServer(server)
	p.Unit = def.unit
	if !slices.Contains(g.Nodes, a.Node) {
		return p, fmt.Errorf("group %s does not run on this node", g.Name)
	}
	if why := unit.Lacks(ctx); why != "" {
		return p, errors.New(why)
	}

	if err := p.write(ctx, server); err != nil {
		return p, err
	}
	p.Disabled, err = unit.Enabled(ctx)
	if p.Disabled { // this also runs the generators, which have read the old files
		err = run(ctx, a.Runner, "systemctl", "disable", def.unit)
	}
	if err != nil {
		return p, err
	}
	pid, err := unit.PID(ctx)
	p.Restart = pid != 0 && slices.ContainsFunc(p.Written, func(s Setting) bool { return s.Restart })
	return p, err
}

// write fixes the settings. One line may uncover the need for another, but none is written twice.
func (p *Prepared) write(ctx context.Context, server Server) error {
	for {
		settings, err := server.Settings(ctx)
		if err != nil {
			return fmt.Errorf("read the settings of %s: %w", p.Unit, err)
		}
		written := len(p.Written)
		p.Left = nil
		for _, s := range settings {
			alreadyWritten := slices.ContainsFunc(p.Written, func(w Setting) bool {
				return w.File == s.File && w.Line == s.Line
			})
			if s.Line == "" || alreadyWritten {
				p.Left = append(p.Left, s)
				continue
			}
			if err := s.write(); err != nil {
				return err
			}
			p.Written = append(p.Written, s)
		}
		if len(p.Written) == written {
			return nil
		}
	}
}

// write writes the line and syncs the file. The server must be able to read a new file, whatever the umask.
func (s Setting) write() error {
	path := s.File
	line := s.Line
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
	return run(ctx, a.Runner, "systemctl", "restart", unit)
}
