package filesystem

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/process"
)

// checker is a child process that runs one ioCheck.
//
// I/O on a frozen file system cannot be interrupted, even by SIGKILL. In a thread, such I/O would keep the daemon from
// exiting, and in a program of Call.Runner, such I/O would make the monitor fail. So a checker may outlive its monitor.
type checker struct {
	process *os.Process
	done    chan struct{} // closed when the process has exited
	report  agents.Report // valid after done
}

const (
	// slowIO is how long a monitor waits for its checker before it warns.
	slowIO = 10 * time.Second
	// checkerExitTimeout is how long a stop waits for a killed checker before it tries to unmount.
	checkerExitTimeout = time.Second
)

// checkerName is the process name of a checker.
const checkerName = "haven-fs-check"

// checkerHelper reads one ioCheck, and replies with its report.
var checkerHelper = process.Helper{Args: []string{checkerName}}

func init() { checkerHelper.ServeIfChild(serveCheck) }

func serveCheck() {
	var check ioCheck
	if err := json.NewDecoder(os.Stdin).Decode(&check); err != nil {
		return // the daemon has exited
	}
	_ = json.NewEncoder(os.Stdout).Encode(check.report(check.run())) // the daemon may have exited
}

func startChecker(check ioCheck) (*checker, error) {
	cmd, request, reply, err := checkerHelper.Start()
	if err != nil {
		return nil, err
	}

	k := &checker{process: cmd.Process, done: make(chan struct{})}
	go func() {
		defer close(k.done)
		_ = json.NewEncoder(request).Encode(check) // a checker without its request gives no report
		request.Close()
		output, _ := io.ReadAll(reply) // unlike Wait, ReadAll occupies no thread; incomplete output is invalid JSON
		_ = cmd.Wait()
		if err := json.Unmarshal(output, &k.report); err != nil {
			k.report = warning("cannot check the file system on %s: %s: %v", check.Directory, checkerName, diag.Own(cmd.ProcessState.String()))
		}
	}()
	return k, nil
}

// wait reports whether the checker has exited within the limit.
func (k *checker) wait(ctx context.Context, limit time.Duration) bool {
	select {
	case <-k.done:
		return true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return false
}

// outdated reports whether an earlier monitor's checker has exited with a result that says nothing about the present.
// A late failure still counts: a dying disk may take longer for each error than a monitor waits.
func (k *checker) outdated() bool {
	select {
	case <-k.done:
		return k.report.Outcome != agents.Failed
	default:
		return false
	}
}

// takeChecker removes and returns the checker that an earlier monitor of the resource has left, or nil.
func (a *Agent) takeChecker(c *agents.Call) *checker {
	value, _ := a.checkers.LoadAndDelete(c.Key())
	k, _ := value.(*checker)
	return k
}

// checkIO runs the check, or goes on waiting for the previous check, so that blocked checkers do not pile up.
//
// Blocked I/O is not a failure of the file system. DRBD and fsfreeze block I/O on purpose, and the unmount would block
// too, which gets a healthy node fenced. A disk that hangs is detected below the file system; see Disks.
func (a *Agent) checkIO(ctx context.Context, c *agents.Call, check ioCheck) agents.Report {
	k := a.takeChecker(c)
	if k == nil || k.outdated() {
		var err error
		k, err = startChecker(check)
		if err != nil {
			return warning("cannot check the file system on %s: %v", check.Directory, err)
		}
	}
	if k.wait(ctx, min(slowIO, process.Remaining(ctx)/2)) {
		return k.report
	}
	a.checkers.Store(c.Key(), k)
	if check.Network {
		return warning("the file system on %s is not responding: check its server and the network", check.Directory)
	}
	return warning("the file system on %s is not responding: writes are frozen (DRBD, fsfreeze), or the disk is slow",
		check.Directory)
}

// stopChecker kills the resource's checker, which would keep the mount busy, and discards its result.
func (a *Agent) stopChecker(ctx context.Context, c *agents.Call) {
	if k := a.takeChecker(c); k != nil {
		_ = k.process.Kill() // the checker may have exited
		k.wait(ctx, min(checkerExitTimeout, process.Remaining(ctx)/2))
	}
}
