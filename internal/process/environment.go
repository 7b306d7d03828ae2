package process

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"time"
)

// execTimeout is how long a process may take to load a program before its environment counts as empty.
const execTimeout = time.Second

// Environment returns the variables with which a process has started its program, each ended by a zero byte. The
// variables read as empty during execve(2), so Environment waits up to a second for the end of that call. Errors are
// those of reading /proc.
func Environment(pid int) ([]byte, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	begin := time.Now()
	for {
		f, err := os.Open(dir + "/environ")
		if err != nil {
			return nil, err
		}
		env, err := io.ReadAll(bufio.NewReaderSize(f, 32<<10)) // in one call, which an execve cannot cut short
		f.Close()
		if err != nil || len(env) > 0 || time.Since(begin) > execTimeout {
			return env, err
		}
		s, err := readStat(dir)
		if err != nil {
			return nil, &os.PathError{Op: "read", Path: dir + "/stat", Err: err}
		}
		if s.hasNoEnvironment() {
			return nil, nil
		}
		time.Sleep(time.Millisecond)
	}
}

// hasNoEnvironment reports whether the environment is really empty, and not just because an execve is in progress.
func (s stat) hasNoEnvironment() bool {
	const (
		exiting      = 0x4      // PF_EXITING
		kernelThread = 0x200000 // PF_KTHREAD
	)
	if !s.has(statEnvironmentEnd) {
		return true
	}
	bits, _ := strconv.ParseUint(s.field(statFlags), 10, 64)
	loaded := s.field(statStartCode) != "0"
	return bits&(exiting|kernelThread) != 0 || loaded && s.field(statEnvironmentStart) == s.field(statEnvironmentEnd)
}
