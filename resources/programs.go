package resources

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"

	"haven/config"
	"haven/internal/process"
)

// Programs runs programs that belong to no resource, such as fence agents. Like those of
// agents, they start behind a gate, in a new session and with a minimal environment. When a
// program or the context ends, all remaining processes are killed; the error names any that
// survive for 3 s. Only a command that Daemonizes and ends in time may leave some behind, and only with Dir.
// It is safe for concurrent use.
type Programs struct {
	// Dir is the run directory, /run/haven. Running programs are recorded there for the next
	// daemon's KillOrphans. Empty: no records.
	Dir  string
	Boot string // boot ID; required with Dir
	// Purpose names these programs in messages, for example "fencing".
	Purpose string
}

// Run implements process.Runner.
func (p Programs) Run(ctx context.Context, c process.Command) (process.Output, error) {
	s := openScope(p.Dir, p.Boot, p.Purpose, config.Resource{}, c.Path)
	if p.Dir == "" {
		s.record = ""
		c.Daemonizes = false
	}
	if c.Daemonizes { // each command has an output file of its own
		sum := sha256.Sum256(fmt.Append(nil, c.Path, c.Args, c.Env))
		s.output = filepath.Join(filepath.Dir(s.output), fmt.Sprintf("%s-%x.log", p.Purpose, sum[:6]))
	}

	out, err := s.Run(ctx, c)
	hasExited := err == nil || errors.Is(err, process.ErrOutputTooLong)
	if hasExited && !c.Daemonizes && s.mayHaveForked() {
		err = cmp.Or(s.kill(), err)
	}
	if _, ok := errors.AsType[*unkillableError](err); !ok {
		s.close() // otherwise the record stays, and the next daemon retries
	}
	return out, err
}

// CheckPrograms runs the programs of checks. A script that cannot fork exits like one that has found
// a fault, so a failure during a shortage of processes is returned as that shortage.
type CheckPrograms struct{ Programs }

// Run implements process.Runner.
func (p CheckPrograms) Run(ctx context.Context, c process.Command) (process.Output, error) {
	out, err := p.Programs.Run(ctx, c)
	if out.Exit != 0 {
		err = cmp.Or(process.CheckFork(), err)
	}
	return out, err
}
