package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"haven/test/chaos/draft"
	"haven/test/chaos/site"
)

// This file has the actions that break a machine, and leave it to the operator.

// damage breaks the target by a script, until the operator runs the other one.
func (t *actor) damage(begin, end string) error {
	return t.target.Break(t.ctx, t.name, site.Damage{Begin: begin, End: end})
}

// staleFile puts an earlier file back, as a restore or configuration management does, and may reload it.
func (t *actor) staleFile() error {
	other := t.otherNode() // a node may take back its own change
	if other == nil {
		return errSkipped
	}
	if err := t.exec("cp " + site.ConfigFile + " " + site.BackupFile); err != nil {
		return err
	}
	if err := t.toggleGroup(true, func(change func(*draft.File)) error { return t.applyOn(other, change) }); err != nil {
		return err
	}
	t.pause(300 * time.Millisecond) // for the daemon to replace the file
	if err := t.exec("cp " + site.BackupFile + " " + site.ConfigFile); err != nil || t.random.IntN(2) == 0 {
		return err
	}
	t.logf("the stale file is reloaded")
	_ = t.exec(reloadScript) // whatever it answers, it must not undo the change
	return nil
}

// readOnlyFile applies a configuration that one node cannot write.
func (t *actor) readOnlyFile() error {
	if err := t.damage("mount --bind -o ro /etc/haven /etc/haven", "umount -l /etc/haven"); err != nil {
		return err
	}
	return t.apply()
}

// loseKey removes or damages the key file. No command can recover it, so the operator restores a backup.
func (t *actor) loseKey() error {
	const key, saved = " " + site.KeyFile, " " + site.KeyFile + ".saved"
	const usable = "haven key witness - >/dev/null 2>&1"
	// A rotation may write a new file at any time. That one is not overwritten, and the copy is never older.
	spoil := pick(t.random, []string{"true", "(set -C; umask 077; echo half a key >" + key + ")"})
	// While the copy exists, a reboot does not lose the new file too.
	begin := "if [ ! -e" + saved + " ] && " + usable + "; then mv" + key + saved + "; " + spoil + "; fi; true"
	return t.damage(begin, usable+" || mv"+saved+key+"; rm -f"+saved)
}

func (t *actor) changeHostName() error {
	name := pick(t.random, []string{"localhost", "dhcp-77", cmp.Or(t.otherNode(), t.target).Name()})
	return t.damage("hostname "+name, "hostname "+t.target.Name())
}

// closeTCP drops what the cluster's port sends over TCP, on every member, and applies a configuration.
func (t *actor) closeTCP() error {
	const rule = " ipproto tcp sport 694 blackhole"
	for _, m := range t.members {
		if err := m.Break(t.ctx, t.name, site.Damage{Begin: "ip rule add" + rule, End: "ip rule del" + rule}); err != nil {
			return err
		}
	}
	return t.apply()
}

// blockLog stops the reader of the daemon's log, and fills the pipe.
func (t *actor) blockLog() error {
	const reader = " $(cat " + site.LogReaderPIDFile + ")"
	const fill = "; yes '' | dd of=" + site.LogPipe + " bs=1 oflag=nonblock 2>/dev/null || true"
	// The open returns once the reader has the pipe.
	return t.damage(": >"+site.LogPipe+"; kill -STOP"+reader+fill, "kill -CONT"+reader)
}

// hangService freezes a service wherever it runs.
func (t *actor) hangService() error { return t.signal(t.anyGroup().Service(), "STOP") }

// exhaustionPeriod is how long a daemon has no descriptors or processes. It spans several monitor intervals.
const exhaustionPeriod = 4 * time.Second

func (t *actor) exhaustDescriptors() error {
	return t.exec(fmt.Sprintf(`pid=%s; limit=$(prlimit --pid $pid --nofile --noheadings --output SOFT --raw)
prlimit --pid $pid --nofile=3: && sleep %g && { prlimit --pid $pid --nofile=$limit: || ! kill -0 $pid; }`, site.DaemonPID, exhaustionPeriod.Seconds()))
}

// exhaustProcesses prevents the daemon from starting processes and threads. It needs a cgroup, because RLIMIT_NPROC
// does not apply to root.
func (t *actor) exhaustProcesses() error {
	pid := t.target.DaemonHostPID()
	if pid == 0 {
		return errors.New("no daemon runs")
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

// The following actions leave a machine slow or hard to reach, but alive. Each waits until the status can have noticed.
// If that still says OK, the drill demands a failover in the predicted time with the damage in place.
const (
	diskEvidenceTime = 30 * time.Second
	pathEvidenceTime = 15 * time.Second
)

// slowDisk delays every sync of the daemon, and of its successors.
func (t *actor) slowDisk() error {
	latency := pick(t.random, []time.Duration{50 * time.Millisecond, 200 * time.Millisecond, time.Second})
	t.logf("a sync takes %s on %s", latency, t.target)
	tracer := fmt.Sprintf("strace -f -qq -o /dev/null -e trace=fdatasync -e inject=fdatasync:delay_exit=%d -p %s",
		latency.Microseconds(), site.DaemonPID)
	begin := "setsid sh -c 'echo $$ >/run/tracer.pid; while :; do " + tracer + "; sleep 0.2; done' >/dev/null 2>&1 &"
	// On SIGTERM strace detaches the threads one by one. It deadlocks on one that is in vfork, and the daemon stays
	// frozen.
	if err := t.damage(begin, "kill -KILL -$(cat /run/tracer.pid)"); err != nil {
		return err
	}
	t.pause(diskEvidenceTime)
	return nil
}

// losePackets drops some of the cluster's packets to a machine.
func (t *actor) losePackets() error {
	percent := pick(t.random, []int{2, 10, 20})
	t.logf("%s loses %d %% of its packets", t.target, percent)
	return t.dropInput("loss", fmt.Sprintf("udp dport 694 numgen random mod 100 < %d", percent))
}

// cutPath lets two members reach each other only through the third.
func (t *actor) cutPath() error {
	if len(t.members) < 3 {
		return errSkipped
	}
	peer := pick(t.random, t.others())
	t.logf("%s gets no packets from %s", t.target, peer)
	return t.dropInput("path", "ip saddr "+peer.Address(0).String())
}

// dropInput drops the target's incoming packets that match an nftables expression.
func (t *actor) dropInput(table, match string) error {
	const rules = "add table ip %[1]s; add chain ip %[1]s input { type filter hook input priority 0; }; " +
		"add rule ip %[1]s input %[2]s drop"
	if err := t.damage("nft '"+fmt.Sprintf(rules, table, match)+"'", "nft delete table ip "+table); err != nil {
		return err
	}
	t.pause(pathEvidenceTime)
	return nil
}
