// Package process runs programs, and finds and kills processes.
//
// A Runner runs programs. Processes are identified by PID and start time, which is safe
// against PID reuse: see proc(5) and pidfd_open(2).
package process

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
)

// ID identifies a process uniquely within one boot, even if its PID is reused.
type ID struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"` // ticks of 10 ms after boot, from /proc/PID/stat
}

// Process is one line of the process table.
type Process struct {
	ID
	Parent, Group, Session int
	State                  byte // of its first thread: R, S, D, Z, …
	Threads                int
	Command                string
}

// String returns the PID, command and state.
func (p Process) String() string {
	return fmt.Sprintf("%d (%s, state %c)", p.PID, p.Command, p.State)
}

// isDead reports whether the process has exited, although it is still in the table. A process already looks like a
// zombie when its first thread has ended, while the others may still run, or wait in the kernel for a write.
func (p Process) isDead() bool { return p.hasLostFirstThread() && p.Threads <= 1 }

func (p Process) hasLostFirstThread() bool { return p.State == 'Z' || p.State == 'X' }

// PIDs lists the processes that exist now.
func PIDs() ([]int, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, diag.Errorf("list processes: %w", err)
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, diag.Errorf("list processes: %w", err)
	}
	var pids []int
	for _, name := range names {
		if pid, err := strconv.Atoi(name); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// List reads the process table. Processes that end meanwhile are left out.
func List() ([]Process, error) {
	pids, err := PIDs()
	if err != nil {
		return nil, err
	}
	list := make([]Process, 0, len(pids))
	for _, pid := range pids {
		if p, err := Read(pid); err == nil {
			list = append(list, p)
		} else if IsShortage(err) {
			return nil, err
		}
	}
	return list, nil
}

// Exited reports whether the process has exited; a zombie has. If a shortage of resources prevents the check,
// the process counts as running.
func (id ID) Exited() bool { return id.isGoneOr(Process.isDead) }

// IsExiting is like Exited, but is already true when the first thread has ended, as for a killed server that has other
// threads stuck in the kernel.
func (id ID) IsExiting() bool { return id.isGoneOr(Process.hasLostFirstThread) }

// isGoneOr reports whether the process has left the table, or meets the condition.
func (id ID) isGoneOr(condition func(Process) bool) bool {
	p, err := Read(id.PID)
	if err != nil {
		return !IsShortage(err)
	}
	return p.Start != id.Start || condition(p)
}

// gone reports whether pidfd_open(2) has failed because the process has exited. Older kernels, such as 6.1, say
// EINVAL if its number is still that of a process group or a session, or is now that of a thread.
func (id ID) gone(err error) bool { return errors.Is(err, unix.ESRCH) || err != nil && id.Exited() }

// Signal sends a signal to exactly this process. It returns nil if the process has exited.
func (id ID) Signal(sig syscall.Signal) error {
	fd, err := unix.PidfdOpen(id.PID, 0)
	if id.gone(err) {
		return nil
	}
	if err != nil {
		return diag.Errorf("signal process %d: %w", id.PID, err)
	}
	defer unix.Close(fd)
	if id.Exited() { // the PID may have been reused; the pidfd cannot be
		return nil
	}
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return diag.Errorf("signal process %d: %w", id.PID, err)
	}
	return nil
}

// Wait returns nil when the process has ended, or the context's error.
func (id ID) Wait(ctx context.Context) error {
	fd, err := unix.PidfdOpen(id.PID, unix.PIDFD_NONBLOCK)
	if id.gone(err) {
		return nil
	}
	if err != nil {
		return diag.Errorf("wait for process %d: %w", id.PID, err)
	}

	f := os.NewFile(uintptr(fd), "pidfd")
	defer f.Close()
	if id.Exited() {
		return nil
	}
	stop := context.AfterFunc(ctx, func() { f.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	c, err := f.SyscallConn()
	if err != nil {
		return diag.Errorf("wait for process %d: %w", id.PID, err)
	}

	first := true // readable means exited; the first call comes before any wait
	err = c.Read(func(fd uintptr) bool {
		if !first {
			return true
		}
		first = false
		p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, _ := unix.Poll(p, 0)
		return n > 0
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return diag.Errorf("wait for process %d: %w", id.PID, err)
	}
	return nil
}

// Ticks returns the current time in the units of ID.Start.
func Ticks() uint64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return 0
	}
	return uint64(t.Nano() / int64(10*time.Millisecond))
}

// Cgroup returns the control group in which systemd keeps a process, or "" if that is unknown; see cgroups(7).
func Cgroup(pid int) string {
	b, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	unified := ""
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSuffix(line, "\n")
		// A rehearsal's systemd uses only version 2, even where the machine's has both.
		if _, group, ok := strings.Cut(line, ":name=systemd:"); ok && group != "/" {
			return group
		}
		if group, ok := strings.CutPrefix(line, "0::"); ok {
			unified = group
		}
	}
	return unified
}

// Scope selects related processes: the known ones, members of the sessions or of the control group, processes with
// the variable in their environment, their descendants, and the sessions that any of them lead. Without a
// control group, a process escapes if it leaves its session, clears its environment and loses its parent. With one, a
// process leaves by asking systemd for a scope of its own, as a helper does that serves the whole machine.
type Scope struct {
	Variable string // NAME=value
	Sessions []ID   // session leaders
	Known    []ID   // processes that were members before
	Cgroup   string // as returned by Cgroup; empty: none
	Since    uint64 // in Ticks; older processes are excluded
}

// Members returns the live processes of the scope.
func (s Scope) Members() ([]Process, error) {
	list, err := List()
	if err != nil {
		return nil, err
	}
	in := map[int]bool{}
	self := os.Getpid()
	excluded := func(p Process) bool { return p.PID == self || p.Start+1 < s.Since }

	// Drop sessions whose ID has been reused.
	sessions := slices.DeleteFunc(slices.Clone(s.Sessions), func(id ID) bool {
		return slices.ContainsFunc(list, func(p Process) bool { return p.PID == id.PID && p.Start != id.Start })
	})
	var members []Process
	independent := map[int]bool{}
	add := func(p Process) {
		if s.Cgroup != "" && isIndependent(Cgroup(p.PID), s.Cgroup) {
			independent[p.PID] = true
			return
		}
		in[p.PID] = true
		if !p.isDead() {
			members = append(members, p)
		}
	}

	for _, p := range list {
		if excluded(p) {
			continue
		}
		member, err := s.selects(p, sessions)
		if IsShortage(err) {
			return nil, err
		}
		if member {
			add(p)
		}
	}

	// Add the members' children and sessions, until no more are found.
	for grown := true; grown; {
		grown = false
		for _, p := range list {
			related := in[p.Parent] || in[p.Session]
			if related && !in[p.PID] && !independent[p.PID] && !excluded(p) {
				add(p)
				grown = true
			}
		}
	}
	return members, nil
}

// selects reports whether a process is a member by itself, and not merely as a relative of one.
func (s Scope) selects(p Process, sessions []ID) (bool, error) {
	inSession := slices.ContainsFunc(sessions, func(id ID) bool { return p.Session == id.PID && p.Start >= id.Start })
	if inSession || slices.Contains(s.Known, p.ID) || s.Cgroup != "" && Cgroup(p.PID) == s.Cgroup {
		return true, nil
	}
	return s.hasVariable(p)
}

// isIndependent reports whether a control group is a scope unit that a process of origin has asked for. A login session
// is not: su and runuser open one for a service that merely changes its user.
func isIndependent(cgroup, origin string) bool {
	unit := path.Base(cgroup)
	isScope := strings.HasSuffix(unit, ".scope") && !strings.HasPrefix(unit, "session-")
	return isScope && cgroup != origin && cgroup != Cgroup(os.Getpid())
}

// hasVariable reports whether the process has the scope's variable in its environment.
func (s Scope) hasVariable(p Process) (bool, error) {
	if s.Variable == "" || p.State == 'Z' {
		return false, nil
	}
	want := append([]byte(s.Variable), 0)
	env, err := Environment(p.PID)
	if err != nil {
		return false, err
	}
	return bytes.HasPrefix(env, want) || bytes.Contains(env, append([]byte{0}, want...)), nil
}

// AskToExit sends SIGTERM to the members of a scope, and waits until they have exited or the context ends. It
// returns the members that it has found.
func AskToExit(ctx context.Context, s Scope) ([]Process, error) {
	members, err := s.Members()
	if err != nil {
		return nil, err
	}
	for _, p := range members {
		// A stopped process handles SIGTERM only once it continues.
		if err := errors.Join(p.Signal(syscall.SIGTERM), p.Signal(syscall.SIGCONT)); err != nil {
			return members, err
		}
	}
	for _, p := range members {
		if p.Wait(ctx) != nil {
			break
		}
	}
	return members, nil
}

// Kill kills all members. It returns those that are still alive when the context ends.
func (s Scope) Kill(ctx context.Context) ([]Process, error) {
	known := map[ID]bool{} // remember members: they may lose their parent
	for wait := 2 * time.Millisecond; ; wait = min(2*wait, 100*time.Millisecond) {
		members, err := s.Members()
		if err != nil {
			return nil, err
		}
		for _, p := range members {
			known[p.ID] = true
		}
		var left []Process
		for id := range known {
			p, err := Read(id.PID)
			if IsShortage(err) {
				return nil, err
			}
			if err != nil || p.Start != id.Start || p.isDead() {
				delete(known, id)
			} else {
				left = append(left, p)
			}
		}
		// A member that has ended since the table was read may have left a child.
		if len(left) == 0 && len(members) == 0 {
			return nil, nil
		}
		// Parents first: a script whose child is killed would continue with its next command.
		slices.SortFunc(left, func(a, b Process) int { return cmp.Or(cmp.Compare(a.Start, b.Start), a.PID-b.PID) })
		for _, p := range left {
			if err := p.Signal(syscall.SIGKILL); err != nil {
				return left, err
			}
		}
		if Pause(ctx, wait) != nil {
			return left, ctx.Err()
		}
	}
}
