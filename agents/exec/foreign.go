package exec

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"haven/agents"
	"haven/internal/process"
)

// probeForeign looks for the command among the processes that another manager has started, and supervises the matching
// process from then on. The process must be a session leader, like a daemon, because a stop finds its descendants by
// session.
func (a *Agent) probeForeign(c *agents.Call, d definition) agents.Report {
	argv := c.Resource.Args
	if len(argv) == 0 {
		argv = strings.Fields(strings.TrimPrefix(c.Resource.Params["command"], "exec "))
	}
	all, err := process.List()
	if err != nil {
		return agents.Fail("monitor: %w", err)
	}
	found := slices.DeleteFunc(all, func(p process.Process) bool {
		return p.PID != p.Session || !isForeignInstance(p.PID, argv, d.command.User)
	})
	if len(found) != 1 {
		return agents.Report{Outcome: agents.Undetectable}
	}
	if err := os.MkdirAll(a.Dir, 0o755); err != nil {
		return agents.Fail("monitor: %w", err)
	}
	if err := a.save(c, service{ID: found[0].ID, Token: rand.Text()}); err != nil {
		return agents.Fail("monitor: %w", err)
	}
	return agents.Report{Outcome: agents.Running}
}

// isForeignInstance reports whether a process has this command line and was not started by Haven. Anyone can
// forge a command line, so the process must also belong to the given user and not be in a container.
func isForeignInstance(pid int, argv []string, userName string) bool {
	dir := fmt.Sprintf("/proc/%d/", pid)
	if line, _ := os.ReadFile(dir + "cmdline"); string(line) != strings.Join(argv, "\x00")+"\x00" {
		return false
	}
	uid := strconv.Itoa(os.Geteuid())
	if userName != "" {
		uid = userName
		if u, err := user.Lookup(userName); err == nil {
			uid = u.Uid
		}
	}
	info, err := os.Stat(dir)
	if err != nil || strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)) != uid {
		return false
	}
	theirs, _ := os.Readlink(dir + "ns/net")
	ours, _ := os.Readlink("/proc/self/ns/net")
	environment, err := process.Environment(pid)
	return err == nil && theirs == ours && !strings.Contains(string(environment), tokenPrefix)
}
