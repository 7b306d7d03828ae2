package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// The stopwatch is this program in another role, on a node. It is a process of its own because the kernel counts the
// memory of a parent towards the peak of its child, and the benchmark itself grows with the number of groups.

// stopwatchArgument is the first argument of the stopwatch.
const stopwatchArgument = "stopwatch"

func isStopwatch() bool { return len(os.Args) > 1 && os.Args[1] == stopwatchArgument }

// result is the cost of one call.
type result struct {
	Time     time.Duration
	Memory   int64 // the peak of the resident memory in bytes; 0 for an HTTP request
	TimedOut bool  // Time is only the limit
}

// runStopwatch takes a time limit, a directory, and a URL or a command line. It prints the result as JSON, or an error.
func runStopwatch(args []string) (exitCode int) {
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		fmt.Println(err)
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	var r result
	begin := time.Now()
	if isURL(args[2]) {
		err = download(ctx, args[2])
	} else {
		r.Memory, err = execute(ctx, args[1], args[2:])
	}
	r.Time = time.Since(begin)
	if ctx.Err() != nil {
		r = result{Time: limit, TimedOut: true}
	} else if err != nil {
		fmt.Println(err)
		return 1
	}
	if err := json.NewEncoder(os.Stdout).Encode(r); err != nil {
		return 1
	}
	return 0
}

func isURL(word string) bool { return strings.HasPrefix(word, "http://") }

func download(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// execute runs a command in a directory, and returns the peak of its memory.
func execute(ctx context.Context, dir string, words []string) (memory int64, err error) {
	const quoted = 1000 // bytes at the end of the output
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = dir
	cmd.WaitDelay = time.Second
	output, err := cmd.CombinedOutput()
	foundProblems := words[1] == "doctor" && cmd.ProcessState.ExitCode() == 1 // as it does in every lab
	if err != nil && !foundProblems {
		return 0, fmt.Errorf("%w: %s", err, output[max(len(output)-quoted, 0):])
	}
	usage, _ := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	return int64(usage.Maxrss) << 10, nil //nolint:unconvert // the field has 32 bits on some architectures
}
