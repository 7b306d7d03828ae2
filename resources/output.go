package resources

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"haven/internal/diag"
	"haven/internal/process"
)

// endSize is the number of bytes kept from each end of an output.
const endSize = 32 << 10

// headTail is a writer that keeps only the beginning and the end.
type headTail struct {
	first, last []byte
	dropped     int
}

func (t *headTail) Write(b []byte) (int, error) {
	n := len(b)
	if room := endSize - len(t.first); room > 0 {
		room = min(room, len(b))
		t.first = append(t.first, b[:room]...)
		b = b[room:]
	}
	t.last = append(t.last, b...)
	if over := len(t.last) - endSize; over > 0 {
		t.dropped += over
		t.last = append(t.last[:0], t.last[over:]...)
	}
	return n, nil
}

func (t *headTail) String() string {
	if t.dropped > 0 {
		return fmt.Sprintf("%s\n… %d bytes left out …\n%s", t.first, t.dropped, t.last)
	}
	return string(t.first) + string(t.last)
}

// collector reads a program's output from one pipe, or from two for Command.SeparateStdout.
type collector struct {
	mu     sync.Mutex
	all    headTail
	out    []byte // stops growing once it is longer than process.MaxStdout
	stdout *outputPipe
	pipes  []*outputPipe // stdout, then stderr if separate
}

type outputPipe struct {
	read, write *os.File
	done        chan struct{}
}

func newCollector(separateStdout bool) (*collector, error) {
	c := &collector{}
	count := 1
	if separateStdout {
		count = 2
	}
	for i := range count {
		read, write, err := os.Pipe()
		if err != nil {
			c.closeWriters() // this also ends the readers
			return nil, diag.Errorf("open pipe: %w", err)
		}
		t := &outputPipe{read: read, write: write, done: make(chan struct{})}
		c.pipes = append(c.pipes, t)
		go c.collect(t, separateStdout && i == 0)
	}
	c.stdout = c.pipes[0]
	return c, nil
}

func (c *collector) collect(t *outputPipe, isStdout bool) {
	defer close(t.done)
	defer t.read.Close()
	b := make([]byte, 4096)
	for {
		n, err := t.read.Read(b)
		c.mu.Lock()
		_, _ = c.all.Write(b[:n])
		if isStdout && len(c.out) <= process.MaxStdout {
			c.out = append(c.out, b[:n]...)
		}
		c.mu.Unlock()
		if err != nil {
			return
		}
	}
}

func (c *collector) closeWriters() {
	for _, t := range c.pipes {
		t.write.Close()
	}
}

// finish waits up to grace for the remaining output. Reading continues afterwards, so that a
// process that still holds the pipe gets no SIGPIPE.
func (c *collector) finish(grace time.Duration) {
	late := time.NewTimer(grace)
	defer late.Stop()
	for _, t := range c.pipes {
		select {
		case <-t.done:
		case <-late.C:
			return
		}
	}
}

// output returns what has been collected. It fails if the standard output is incomplete.
func (c *collector) output(exit int) (process.Output, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := process.Output{Exit: exit, All: c.all.String()}
	if len(c.out) > process.MaxStdout {
		return out, process.ErrOutputTooLong
	}
	out.Stdout = string(c.out)
	return out, nil
}

// BoundLogs limits the size of the files in the run directory to which services write, until the context ends. That
// directory is a tmpfs, and a service writes for months after its start, whether it is monitored or not.
func (m *Manager) BoundLogs(ctx context.Context) {
	dirs := []string{filepath.Join(m.options.Dir, "output"), filepath.Join(m.options.Dir, "exec")}
	for _, dir := range dirs {
		_ = os.Mkdir(dir, 0o755) // so that the directory can be watched before its first log; a missing one is polled
	}
	logs := func() (all []string) {
		for _, dir := range dirs {
			found, _ := filepath.Glob(filepath.Join(dir, "*.log")) // fails only for a bad pattern
			all = append(all, found...)
		}
		return all
	}
	process.BoundLogs(ctx, logs, dirs...)
}
