package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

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
	fix += "\nalso look for CPU steal time and swapping (vmstat 1), and for a CPUQuota on havend or its container"
	return oneFinding(fix, "havend was stalled for %s, %s ago; deadtime is %s",
		phrase.Duration(p.Length), phrase.Duration(time.Since(p.End)), phrase.Duration(m.Cluster.Deadtime))
}
