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

// execWait is how long a process may take to load a program before its environment counts as empty.
const execWait = time.Second

// Environment returns the variables with which a process has started its program, each ended by a zero byte.
// They read as empty during execve(2), so it waits up to a second for the end of that. Errors are those of reading /proc.
func Environment(pid int) ([]byte, error) {
	dir := "/proc/" + strconv.Itoa(pid)
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		f, err := os.Open(dir + "/environ")
		if err != nil {
			return nil, err
		}
		env, err := io.ReadAll(bufio.NewReaderSize(f, 32<<10)) // in one call, which an execve cannot cut short
		f.Close()
		if err != nil || len(env) > 0 || time.Since(begin) > execWait {
			return env, err
		}
		if stat, err := os.ReadFile(dir + "/stat"); err != nil || hasNoEnvironment(stat) {
			return nil, err
		}
	}
}

// hasNoEnvironment reports whether a line of /proc/PID/stat explains an empty environment otherwise than by an execve.
func hasNoEnvironment(stat []byte) bool {
	const (
		flags, startCode, envStart, envEnd = 9 - 3, 26 - 3, 50 - 3, 51 - 3 // proc(5) gives the state, after the command, number 3
		exiting, kernelThread              = 0x4, 0x200000
	)
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(f) <= envEnd {
		return true
	}
	bits, _ := strconv.ParseUint(f[flags], 10, 64)
	loaded := f[startCode] != "0"
	return bits&(exiting|kernelThread) != 0 || loaded && f[envStart] == f[envEnd]
}
