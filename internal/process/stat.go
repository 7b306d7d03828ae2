package process

import (
	"errors"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"haven/internal/diag"
)

// The numbers in proc(5) of the fields of a stat line.
const (
	statState            = 3 // the first field after the command
	statParent           = 4
	statGroup            = 5
	statSession          = 6
	statFlags            = 9
	statUserTime         = 14
	statChildSystemTime  = 17
	statThreads          = 20
	statStartTime        = 22
	statStartCode        = 26
	statEnvironmentStart = 50
	statEnvironmentEnd   = 51
)

// stat is the file of that name of a process or a thread. It has at least the fields up to statStartTime.
type stat struct {
	command string
	fields  []string // beginning with statState
}

// readStat reads the stat line in the directory of a process or a thread.
func readStat(dir string) (stat, error) {
	// Every stop reads the whole process table, and os.ReadFile makes three times as many
	// system calls.
	fd, err := unix.Open(dir+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return stat{}, err
	}
	defer unix.Close(fd)
	var line [2048]byte // 52 numbers and a name
	n, err := unix.Read(fd, line[:])
	if err != nil {
		return stat{}, err
	}
	return parseStat(string(line[:n]))
}

// parseStat splits a stat line. The command may hold blanks and parentheses, so fields are counted from the last
// parenthesis.
func parseStat(line string) (stat, error) {
	_, rest, _ := strings.Cut(line, "(")
	command, fields, hasCommand := strings.CutLast(rest, ")")
	if !hasCommand {
		return stat{}, diag.New("unexpected stat line")
	}
	s := stat{command: strings.Clone(command), fields: strings.Fields(fields)} // a Process need not keep the whole line
	if !s.has(statStartTime) {
		return stat{}, diag.New("short stat line")
	}
	return s, nil
}

func (s stat) has(number int) bool { return number-statState < len(s.fields) }

func (s stat) field(number int) string { return s.fields[number-statState] }

func (s stat) state() byte { return s.field(statState)[0] }

// process returns the line as a Process.
func (s stat) process(pid int) (Process, error) {
	p := Process{PID: pid, State: s.state(), Command: s.command}
	var errs [5]error
	p.Parent, errs[0] = strconv.Atoi(s.field(statParent))
	p.Group, errs[1] = strconv.Atoi(s.field(statGroup))
	p.Session, errs[2] = strconv.Atoi(s.field(statSession))
	p.Threads, errs[3] = strconv.Atoi(s.field(statThreads))
	p.Start, errs[4] = strconv.ParseUint(s.field(statStartTime), 10, 64)
	return p, errors.Join(errs[:]...)
}

// Read reads a process from /proc/PID/stat.
func Read(pid int) (Process, error) {
	s, err := readStat("/proc/" + strconv.Itoa(pid))
	if err != nil {
		return Process{}, diag.Errorf("read process %d: %w", pid, err)
	}
	return s.process(pid)
}
