package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// This file has the steps that inject faults into a machine.

// exhaustionPeriod is how long a daemon has no descriptors or processes. It spans several monitor intervals.
const exhaustionPeriod = 4 * time.Second

// staleFile puts an earlier file back, as a restore or configuration management does, and may reload it.
func (t *stepRun) staleFile() error {
	other := t.otherNode() // a node may take back its own change
	if other == nil {
		return errSkipped
	}
	if err := t.target.exec(t.ctx, "cp "+configFile+" /root/stale.toml"); err != nil {
		return err
	}
	if err := t.toggleGroup(true, func(change func(*file)) error { return t.applyOn(other, change) }); err != nil {
		return err
	}
	t.pause(300 * time.Millisecond) // for the daemon to replace the file
	if err := t.target.exec(t.ctx, "cp /root/stale.toml "+configFile); err != nil {
		return err
	}
	if t.random.IntN(2) == 0 {
		return nil
	}
	t.logf("the stale file is reloaded")
	_ = t.reload() // whatever it answers, it must not undo the change
	return nil
}

// readOnlyFile applies a configuration that one node cannot write.
func (t *stepRun) readOnlyFile() error {
	readOnly := fault{begin: "mount --bind -o ro /etc/haven /etc/haven", end: "umount -l /etc/haven"}
	if err := t.target.inject(t.ctx, t.name, readOnly); err != nil {
		return err
	}
	return t.apply()
}

// loseKey removes or damages the key file. No command can recover it, so the operator restores a backup.
func (t *stepRun) loseKey() error {
	const key, saved = " /etc/haven/key", " /etc/haven/key.saved"
	const usable = "haven key witness - >/dev/null 2>&1"
	// A rotation may write a new file at any time. That one is not overwritten, and the copy is never older.
	damage := pick(t.random, []string{"true", "(set -C; umask 077; echo half a key >" + key + ")"})
	// While the copy exists, a reboot does not lose the new file too.
	begin := "if [ ! -e" + saved + " ] && " + usable + "; then mv" + key + saved + "; " + damage + "; fi; true"
	return t.target.inject(t.ctx, t.name, fault{begin, usable + " || mv" + saved + key + "; rm -f" + saved})
}

func (t *stepRun) changeHostName() error {
	name := pick(t.random, []string{"localhost", "dhcp-77", cmp.Or(t.otherNode(), t.target).Name()})
	return t.target.inject(t.ctx, t.name, fault{"hostname " + name, "hostname " + t.target.Name()})
}

// closeTCP drops what the cluster's port sends over TCP, on every member, and applies a configuration.
func (t *stepRun) closeTCP() error {
	const rule = " ipproto tcp sport 694 blackhole"
	for _, m := range t.members {
		if err := m.inject(t.ctx, t.name, fault{"ip rule add" + rule, "ip rule del" + rule}); err != nil {
			return err
		}
	}
	return t.apply()
}

// blockLog stops the reader of the daemon's log, and fills the pipe.
func (t *stepRun) blockLog() error {
	const reader = " $(cat /run/reader.pid)"
	const fill = "; yes '' | dd of=/var/log/havend.log bs=1 oflag=nonblock 2>/dev/null || true"
	// The open returns once the reader has the pipe.
	return t.target.inject(t.ctx, t.name, fault{": >/var/log/havend.log; kill -STOP" + reader + fill, "kill -CONT" + reader})
}

// hangService freezes a service wherever it runs.
func (t *stepRun) hangService() error {
	g := pick(t.random, t.groups)
	for _, m := range t.members {
		if m.runs(g) {
			t.logf("the service of %s hangs on %s", g.name(), m.Name())
			return m.exec(t.ctx, "pkill -STOP -f "+g.processPattern())
		}
	}
	return errSkipped
}

func (t *stepRun) exhaustDescriptors() error {
	return t.target.exec(t.ctx, fmt.Sprintf(`pid=%s; limit=$(prlimit --pid $pid --nofile --noheadings --output SOFT --raw)
prlimit --pid $pid --nofile=3: && sleep %g && { prlimit --pid $pid --nofile=$limit: || ! kill -0 $pid; }`, daemonPID, exhaustionPeriod.Seconds()))
}

// exhaustProcesses prevents the daemon from starting processes and threads. It needs a cgroup, because
// RLIMIT_NPROC does not apply to root.
func (t *stepRun) exhaustProcesses() error {
	pid, err := t.target.daemonHostPID()
	if err != nil {
		return err
	}
	parent := "/sys/fs/cgroup/pids" // version 1
	if _, err := os.Stat(parent); err != nil {
		parent = filepath.Dir(parent)
	}
	dir, err := os.MkdirTemp(parent, "haven-life-")
	if err != nil {
		return fmt.Errorf("%w: %w", errSkipped, err)
	}
	defer os.Remove(dir)
	if err := os.WriteFile(filepath.Join(dir, "pids.max"), []byte("0"), 0); err != nil {
		return fmt.Errorf("%w: %w", errSkipped, err)
	}

	enter := func(dir string) error {
		return os.WriteFile(filepath.Join(dir, "cgroup.procs"), []byte(strconv.Itoa(pid)), 0)
	}
	if err := enter(dir); err != nil {
		return err
	}
	t.pause(exhaustionPeriod)
	if err := enter(parent); !errors.Is(err, syscall.ESRCH) { // Go ends a program that gets no thread
		return err
	}
	return nil
}

// daemonHostPID returns the daemon's PID in this program's PID namespace.
func (m *machine) daemonHostPID() (int, error) {
	conn, err := net.DialTimeout("unix", m.socket(), queryTimeout)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	socket, err := conn.(*net.UnixConn).File()
	if err != nil {
		return 0, err
	}
	defer socket.Close()
	peer, err := syscall.GetsockoptUcred(int(socket.Fd()), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	if err != nil {
		return 0, err
	}
	return int(peer.Pid), nil
}
