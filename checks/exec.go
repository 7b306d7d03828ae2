package checks

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

func init() { register(config.CheckExec, prepareExec) }

// execProbe runs a program.
type execProbe struct {
	programs   process.Runner
	command    process.Command
	setsWeight bool // the program's exit code may ask for a weight
}

func prepareExec(t Target, o Options) (Probe, error) {
	c := t.Check
	if len(c.Command) == 0 {
		return nil, diag.New("the exec check has no command")
	}
	if !filepath.IsAbs(c.Command[0]) {
		return nil, diag.Errorf("the exec check's executable is %q: use an absolute path", c.Command[0])
	}
	if o.Programs == nil {
		return nil, diag.New("this check has no runner for programs")
	}
	server := t.Server.Addr()
	port := int(t.Server.Port())
	if c.Address.IsValid() {
		server = c.Address
	}
	if c.Port != 0 {
		port = c.Port
	}
	p := &execProbe{programs: o.Programs, setsWeight: c.Convention == config.ConventionKeepalived}
	p.command = process.Command{Path: c.Command[0], Args: slices.Clone(c.Command[1:]), User: c.User, Daemonizes: c.Daemonizes}
	if p.command.User == "" {
		p.command.User = "nobody"
	}
	virtual, virtualPort := "", ""
	if a := t.Virtual.Address; a.IsValid() {
		virtual = a.Addr().String()
		virtualPort = strconv.Itoa(int(a.Port()))
	} else if t.Virtual.Mark != 0 {
		virtual = strconv.FormatUint(uint64(t.Virtual.Mark), 10)
		virtualPort = "0"
	}
	switch c.Convention {
	case "", config.ConventionPlain, config.ConventionKeepalived:
		p.command.Env = []string{
			"HAVEN_SERVER_ADDRESS=" + server.String(), "HAVEN_SERVER_PORT=" + strconv.Itoa(port),
			"HAVEN_TIMEOUT=" + strconv.FormatFloat(c.Timeout.Seconds(), 'f', -1, 64),
		}
		if t.Virtual.Mark != 0 {
			p.command.Env = append(p.command.Env, "HAVEN_VIRTUAL_MARK="+virtual)
		} else if virtual != "" {
			p.command.Env = append(p.command.Env, "HAVEN_VIRTUAL_ADDRESS="+virtual,
				"HAVEN_VIRTUAL_PORT="+virtualPort, "HAVEN_VIRTUAL_PROTOCOL="+t.Virtual.Protocol)
		}
	case config.ConventionLdirectord:
		p.command.Args = append(p.command.Args, virtual, virtualPort, server.String(), strconv.Itoa(port))
	default:
		return nil, diag.Errorf("convention %q is not one of %s, %s or %s",
			c.Convention, config.ConventionPlain, config.ConventionLdirectord, config.ConventionKeepalived)
	}
	return p, nil
}

func (p *execProbe) Probe(ctx context.Context) Result {
	name := filepath.Base(p.command.Path)
	out, err := p.programs.Run(ctx, p.command)
	noteError(ctx, err)
	switch {
	case err != nil && ctx.Err() != nil:
		return failed("%s timed out and was killed", name)
	case err != nil:
		return failed("%s: %v", p.command.Path, err)
	case out.Exit == 0:
		return Result{OK: true, Reason: string(out.Tail()), Weight: NoWeight}
	case !out.Killed && (out.Exit == 126 || out.Exit == 127):
		// These codes mean that the program could not be run. Read as weights,
		// they would mark a server up although its check is missing.
		return failed("%s cannot be run (%d): %s", p.command.Path, out.Exit, out.Tail())
	case p.setsWeight && out.Exit >= 2 && out.Exit <= 255 && !out.Killed:
		return Result{OK: true, Reason: string(out.Tail()), Weight: out.Exit - 2}
	}
	reason := fmt.Sprintf("%s exited with code %d", name, out.Exit)
	if out.Killed {
		reason = fmt.Sprintf("%s was killed by signal %d", name, out.Exit-128)
	}
	if tail := out.Tail(); tail != "" {
		return failed("%s: %s", diag.Own(reason), tail)
	}
	return failed("%s", diag.Own(reason))
}
