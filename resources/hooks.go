package resources

import (
	"context"
	"net/url"
	"path/filepath"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// RunHook runs a hook of a group. At the timeout, or when the context ends, all its processes are killed. If the hook
// exits by itself, its background processes keep running.
func (m *Manager) RunHook(ctx context.Context, h protocol.RunHook) error {
	ctx, cancel := context.WithTimeoutCause(ctx, h.Timeout, diag.Errorf("timed out after %s",
		config.FormatDuration(h.Timeout)))
	defer cancel()

	hook := config.Resource{Name: "hook-" + string(h.Hook)}
	s := openScope(m.options.Dir, m.options.Boot, h.Group, hook, "hook")
	defer s.close()
	s.detach = m.detacher(h.Group, hook)
	return HookError(s.Run(ctx, process.Command{
		Path: h.Command[0], Args: h.Command[1:], User: h.User, Daemonizes: true,
		Env: []string{
			"HAVEN_GROUP=" + h.Group,
			"HAVEN_NODE=" + m.options.Node,
			"HAVEN_HOOK=" + string(h.Hook),
			"HAVEN_REASON=" + process.Printable(h.Reason),
		},
	}))
}

// HookError returns why a hook has failed, given the results of its Run, or nil.
func HookError(out process.Output, err error) error {
	if err == nil && out.Exit != 0 {
		err = diag.Errorf("exit code %d", out.Exit)
	}
	if tail := out.Tail(); err != nil && tail != "" {
		return diag.Errorf("%w: %s", err, tail)
	}
	return err
}

// roleFile is the file of a protocol.HookRole in the run directory.
type roleFile struct {
	Boot string `json:"boot"`
	protocol.HookRole
}

func roleRecord(runDir, group string) nodefile.File {
	return runFile(filepath.Join(runDir, "roles", url.PathEscape(group)+"+role.json"))
}

// SaveRole writes a role for the next daemon of this boot.
func (m *Manager) SaveRole(r protocol.HookRole) error {
	return roleRecord(m.options.Dir, r.Group).WriteJSON(roleFile{m.options.Boot, r})
}

// LoadRoles returns the roles that SaveRole has written to the run directory in this boot. It leaves out
// what it cannot read: the hook of that role then runs once more.
func LoadRoles(dir, boot string) []protocol.HookRole {
	var roles []protocol.HookRole
	all, _ := readRunFiles[roleFile](filepath.Join(dir, "roles"))
	for _, kept := range all {
		if kept.Boot == boot {
			roles = append(roles, kept.HookRole)
		}
	}
	return roles
}
