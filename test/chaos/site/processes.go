package site

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Process is a process of a machine. The PIDs are those on that machine.
type Process struct {
	PID     int
	Command string

	parent int
	start  string // distinguishes the processes that get the same PID
}

// Is reports whether both are the same process, which may have changed its command or its parent.
func (p Process) Is(other Process) bool { return p.PID == other.PID && p.start == other.start }

// Processes lists all processes of the machine, including zombies.
func (m *Machine) Processes() map[int]Process {
	all := map[int]Process{}
	dirs, _ := filepath.Glob(m.LivePath("/proc/[0-9]*")) // fails only for a bad pattern
	for _, dir := range dirs {
		stat, _ := os.ReadFile(dir + "/stat") // empty if the process has ended
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) < 20 {
			continue
		}
		line, _ := os.ReadFile(dir + "/cmdline")
		p := Process{start: fields[19], Command: strings.ReplaceAll(strings.TrimRight(string(line), "\x00"), "\x00", " ")}
		p.PID, _ = strconv.Atoi(filepath.Base(dir))
		p.parent, _ = strconv.Atoi(fields[1])
		all[p.PID] = p
	}
	return all
}

// Orphans returns the processes that are neither the daemon, nor a descendant of it, nor part of the lab, nor among the
// known PIDs. A daemon's children have timeouts, whereas an orphan has none.
func (m *Machine) Orphans(known []int) (orphans []Process) {
	daemon := m.readPID(daemonPIDFile)
	reader := m.readPID(LogReaderPIDFile)
	all := m.Processes()
	for _, p := range all {
		ancestor := p.PID
		for ancestor > 1 && ancestor != daemon {
			ancestor = all[ancestor].parent
		}
		ofDaemon := daemon != 0 && ancestor == daemon
		ofLab := p.Command == "/proc/self/exe" || p.PID == reader
		if !ofDaemon && !ofLab && !slices.Contains(known, p.PID) {
			orphans = append(orphans, p)
		}
	}
	return orphans
}

// readPID returns the number in a file of the machine, or 0.
func (m *Machine) readPID(file string) int {
	text, _ := os.ReadFile(m.LivePath(file))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return pid
}
