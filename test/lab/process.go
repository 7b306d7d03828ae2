package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Command is a program to run on a node.
type Command struct {
	Name string   // of the log file, NAME.log in the node's directory; appended to
	Path string   // absolute
	Args []string // without the program's own name
	Env  []string // beside PATH, HOME, HOSTNAME and HAVEN_BOOT_ID
}

// openLog opens the command's log file in dir for appending.
func (c Command) openLog(dir string) (*os.File, error) {
	return os.OpenFile(filepath.Join(dir, c.Name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
}

// Process is a program that was started on a node.
type Process struct {
	Log string // path of the file with its standard output and error

	cmd  *exec.Cmd
	done chan struct{}
	mu   sync.Mutex
	err  error
}

// Start runs a command in the node's namespaces.
func (n *Node) Start(c Command) (*Process, error) {
	log, err := c.openLog(n.dir)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	p := &Process{Log: log.Name(), done: make(chan struct{})}
	p.cmd = exec.Command(c.Path, c.Args...)
	p.cmd.Dir = "/"
	p.cmd.Env = append(n.environment(), c.Env...)
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // like a service
	if err := n.inside(p.cmd.Start); err != nil {
		return nil, fmt.Errorf("start %s on %s: %w", c.Name, n.spec.Name, err)
	}

	n.mu.Lock()
	n.processes = append(n.processes, p)
	n.mu.Unlock()
	go func() {
		err := p.cmd.Wait()
		p.mu.Lock()
		p.err = err
		p.mu.Unlock()
		close(p.done)
	}()
	return p, nil
}

func (n *Node) environment() []string {
	return []string{
		"PATH=" + filepath.Join(n.lab.dir, "bin") + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=/", "HOSTNAME=" + n.spec.Name, "HAVEN_BOOT_ID=" + n.BootID(),
	}
}

// Run runs a command on the node to its end, or kills it after the timeout,
// and returns what it printed.
func (n *Node) Run(timeout time.Duration, path string, args ...string) (string, error) {
	cmd := exec.Command(path, args...)
	cmd.Dir = "/"
	cmd.Env = n.environment()
	cmd.WaitDelay = 10 * time.Second // on a busy machine the output is read long after the exit
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	if err := n.inside(cmd.Start); err != nil {
		return "", fmt.Errorf("run %s on %s: %w", path, n.spec.Name, err)
	}
	timer := time.AfterFunc(timeout, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	err := cmd.Wait()
	return out.String(), err
}

// Done is closed when the process has ended and was reaped.
func (p *Process) Done() <-chan struct{} { return p.done }

// Running reports whether it has not ended yet.
func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err returns the exit error, nil for exit code 0.
func (p *Process) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// PID is the process as seen from outside the node.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal to the process alone.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Kill kills the process and waits for it. Its children keep running.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// Pause stops the process with SIGSTOP.
func (p *Process) Pause() error { return p.Signal(unix.SIGSTOP) }

// Resume undoes Pause.
func (p *Process) Resume() error { return p.Signal(unix.SIGCONT) }

// Wait returns the exit error, or an error if the process outlives the timeout.
func (p *Process) Wait(timeout time.Duration) error {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-p.done:
		return p.Err()
	case <-timer.C:
		return fmt.Errorf("process %d has not ended after %v", p.PID(), timeout)
	}
}
