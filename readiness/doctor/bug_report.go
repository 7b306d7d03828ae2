package doctor

import (
	"context"
	"strings"
)

// reportFiles are collected for a bug report. None lists processes: a command line may hold a password. None is
// the log of a service, which may quote the rows of a database.
var reportFiles = []struct {
	name    string
	command string // a program with its arguments, or the path of a file
}{
	{"kernel.txt", "uname -a"},
	{"distribution.txt", "/etc/os-release"},
	{"havend.log", "journalctl --unit=UNIT --since=-24h --lines=3000 --output=short-iso --no-pager"},
	{"kernel.log", "journalctl --dmesg --since=-24h --priority=warning --lines=300 --output=short-iso --no-pager"},
	{"unit.txt", "systemctl show UNIT --property=ActiveState,SubState,Result,NRestarts,ActiveEnterTimestamp,UnitFileState,FragmentPath,DropInPaths"},
	{"addresses.txt", "ip -details -statistics address"},
	{"rules.txt", "ip rule"},
	{"drbd.txt", "drbdsetup status --verbose --statistics"},
	{"ipvs.txt", "/proc/net/ip_vs"},
	{"load.txt", "/proc/loadavg"},
	{"memory.txt", "/proc/meminfo"},
	{"pressure.txt", "/proc/pressure/cpu"},
	{"disks.txt", "df -h"},
}

// collectFiles returns the collected files by name. They may still hold secrets that a program has
// printed.
func collectFiles(ctx context.Context, m *Machine) map[string]string {
	all := map[string]string{}
	for _, f := range reportFiles {
		text := ""
		if strings.HasPrefix(f.command, "/") {
			text = m.read(f.command)
		} else {
			words := strings.Fields(strings.Replace(f.command, "UNIT", m.unit(), 1))
			text, _ = m.Run(ctx, words[0], words[1:]...)
		}
		if text != "" {
			all[f.name] = strings.TrimRight(text, "\n") + "\n"
		}
	}
	if text := routes(ctx, m); text != "" {
		all["routes.txt"] = text
	}
	return all
}

// routes returns the routes to the nodes, and to two addresses that usually take the default routes. A router has too
// many routes for a full list.
func routes(ctx context.Context, m *Machine) string {
	targets := []string{"192.0.2.1", "2001:db8::1"}
	if m.Cluster != nil {
		for _, n := range m.Cluster.Nodes {
			targets = append(targets, n.Addresses...)
		}
	}
	var b strings.Builder
	for _, to := range targets {
		text, _ := m.Run(ctx, "ip", "route", "get", to)
		b.WriteString(text)
	}
	return b.String()
}
