package doctor

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// Pause is a time in which the daemon was not scheduled.
type Pause struct {
	Length time.Duration
	End    time.Time
}

// checkPauses finds a stall of the daemon in the last day.
func checkPauses(ctx context.Context, m *Machine) []problem.Problem {
	if m.Daemon == nil || m.Daemon.Pause == nil || time.Since(m.Daemon.Pause.End) > 24*time.Hour {
		return nil
	}
	p := m.Daemon.Pause
	fix := fmt.Sprintf("see what the machine was doing: journalctl --since @%d --until @%d",
		p.End.Add(-p.Length-time.Minute).Unix(), p.End.Add(time.Minute).Unix())
	if kind, guest := m.Run(ctx, "systemd-detect-virt", "--vm"); guest {
		fix = fmt.Sprintf("on the hypervisor (%s), take snapshots and backups without memory; before a live migration, run haven node standby %s",
			strings.TrimSpace(kind), m.Node)
	}
	return oneFinding(fix, "havend was stalled for %s, %s ago; deadtime is %s",
		phrase.Duration(p.Length), phrase.Duration(time.Since(p.End)), phrase.Duration(m.Cluster.Deadtime))
}

// checkStealTime finds a virtual machine with 10% steal time or more (proc_stat(5)).
func checkStealTime(_ context.Context, m *Machine) []problem.Problem {
	fields := strings.Fields(m.read("/proc/stat"))
	if len(fields) < 9 {
		return nil
	}
	var all int64
	for _, f := range fields[1:9] {
		all += parseInt(f)
	}
	percent := 100 * parseInt(fields[8]) / max(all, 1)
	if percent < 10 {
		return nil
	}
	return oneFinding("on the hypervisor, reserve CPUs for this guest or migrate it; in a cloud, use an instance type with dedicated CPUs",
		"CPU steal time on this guest has been %d%% since boot", percent)
}

// checkCPUQuota finds CPU quotas on the daemon's control group and its parents. An exhausted quota
// throttles the daemon whatever its priority.
func checkCPUQuota(ctx context.Context, m *Machine) (found []problem.Problem) {
	group, _ := m.Run(ctx, "systemctl", "show", "--property=ControlGroup", "--value", "havend.service")
	group = strings.TrimSpace(group)
	if !path.IsAbs(group) {
		group = "/system.slice" // where it will run
	}
	for ; ; group = path.Dir(group) {
		who := path.Base(group)
		fix := "systemctl set-property " + path.Base(group) + " CPUQuota="
		if group == "/" {
			who = "this container"
			fix = "on its host, assign dedicated CPUs (a cpuset) instead of the quota"
		}
		limit, period, _ := strings.Cut(m.read("/sys/fs/cgroup"+group+"/cpu.max"), " ")
		if limit == "" {
			v1 := "/sys/fs/cgroup/cpu" + group
			limit = m.read(v1 + "/cpu.cfs_quota_us")
			period = m.read(v1 + "/cpu.cfs_period_us")
		}
		if parseInt(limit) > 0 && parseInt(period) > 0 {
			found = append(found, oneFinding(fix, "%s has a CPU quota of %d%%, which can throttle havend",
				who, 100*parseInt(limit)/parseInt(period))...)
		}
		if group == "/" {
			return found
		}
	}
}

// checkSwap finds a daemon whose memory is partly swapped out.
func checkSwap(_ context.Context, m *Machine) []problem.Problem {
	_, rest, _ := strings.Cut(m.read("/proc/self/status"), "VmSwap:")
	size, _, _ := strings.Cut(rest, "kB")
	if m.Daemon == nil || parseInt(size) == 0 {
		return nil
	}
	return oneFinding("systemctl set-property "+m.unit()+".service MemorySwapMax=0; then haven node renew",
		"%d kB of havend's memory are swapped out", parseInt(size))
}

// parseInt parses an integer, or returns 0.
func parseInt(text string) int64 {
	n, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	return n
}

const (
	writeSamples     = 50
	writeTestTimeout = 2 * time.Second  // for all of them
	slowWrite        = config.Slack / 4 // an election's allowance for one write
	longWrite        = time.Second      // even once is too often
)

// checkDiskLatency finds a slow disk under the cluster's log.
func checkDiskLatency(ctx context.Context, m *Machine) []problem.Problem {
	dir := m.StateDir
	if !m.exists(dir) {
		dir = path.Dir(dir) // where the first start will make it
	}
	times := slices.Sorted(slices.Values(m.TimeWrites(ctx, dir)))
	if len(times) == 0 {
		return nil
	}
	median := times[len(times)/2]
	worst := times[len(times)-1]
	if median <= slowWrite && worst < longWrite {
		return nil
	}
	return []problem.Problem{{
		Headline: fmt.Sprintf("the disk of %s is slow", m.StateDir),
		Cause: fmt.Sprintf("writes take %s, at worst %s (recommended: up to %s)",
			phrase.Duration(median), phrase.Duration(worst), phrase.Duration(slowWrite)),
		Fix: fmt.Sprintf("run systemctl stop %[2]s, which moves its groups away; "+
			"move %[1]s to a disk that neither DRBD nor a database uses, and mount it at that path; run systemctl start %[2]s", m.StateDir, m.unit()),
	}}
}

// timeWrites measures synced writes to an unnamed file, which leaves nothing behind.
func timeWrites(ctx context.Context, dir string) (times []time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, writeTestTimeout)
	defer cancel()
	written := make(chan time.Time, writeSamples)
	last := time.Now()
	go func() { // nothing interrupts a write to a disk that hangs
		defer close(written)
		f, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE|unix.O_DSYNC, 0o600)
		if err != nil {
			return
		}
		defer f.Close()
		block := make([]byte, 4096)
		for i := 0; i < writeSamples && ctx.Err() == nil; i++ {
			if _, err := f.WriteAt(block, 0); err != nil {
				return
			}
			written <- time.Now()
		}
	}()
	for {
		select {
		case at, ok := <-written:
			if !ok {
				return times
			}
			times = append(times, at.Sub(last))
			last = at
		case <-ctx.Done():
			return append(times, time.Since(last))
		}
	}
}
