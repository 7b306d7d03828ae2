package process

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"strconv"
	"strings"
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
		if stat, err := os.ReadFile(dir + "/stat"); err != nil || hasNoEnvironment(stat) {
			return nil, err
		}
		time.Sleep(time.Millisecond)
	}
}

// hasNoEnvironment reports whether a line of /proc/PID/stat shows that the environment is really empty, and not
// just because an execve is in progress.
func hasNoEnvironment(stat []byte) bool {
	const (
		firstField = 3 // the number in proc(5) of the field after the command
		flags      = 9 - firstField
		startCode  = 26 - firstField
		envStart   = 50 - firstField
		envEnd     = 51 - firstField

		exiting      = 0x4      // PF_EXITING
		kernelThread = 0x200000 // PF_KTHREAD
	)
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(f) <= envEnd {
		return true
	}
	bits, _ := strconv.ParseUint(f[flags], 10, 64)
	loaded := f[startCode] != "0"
	return bits&(exiting|kernelThread) != 0 || loaded && f[envStart] == f[envEnd]
}
