package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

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
	stdout *outputPipe
	pipes  []*outputPipe // stdout, then stderr if separate

	mu  sync.Mutex // is held during each read of a pipe, so that no output is on its way between the pipe and these fields
	all headTail
	out []byte // stops growing once it is longer than process.MaxStdout
}

type outputPipe struct {
	read, write *os.File
	raw         syscall.RawConn // of read, which does not block
	isParsed    bool            // the pipe carries Output.Stdout
	done        chan struct{}   // is closed when the reader has ended

	// The collector's mutex guards these.
	ended bool  // all writers have closed the pipe, or a read has failed
	err   error // of that read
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
		raw, _ := read.SyscallConn() // fails only for a nil file
		t := &outputPipe{read: read, write: write, raw: raw, isParsed: separateStdout && i == 0, done: make(chan struct{})}
		c.pipes = append(c.pipes, t)
		go c.collect(t)
	}
	c.stdout = c.pipes[0]
	return c, nil
}

// collect reads a pipe until its end.
func (c *collector) collect(t *outputPipe) {
	defer close(t.done)
	defer t.read.Close()
	// Read fails only for a closed file, or after a deadline.
	_ = t.raw.Read(func(fd uintptr) bool { return c.readWaiting(t, fd, math.MaxInt) })
}

// readWaiting reads a pipe until it is empty, or more than limit bytes are read. It reports whether the pipe has ended.
func (c *collector) readWaiting(t *outputPipe, fd uintptr, limit int) (ended bool) {
	b := make([]byte, 4096)
	for limit >= 0 {
		n, ended := c.readOnce(t, fd, b)
		if n == 0 {
			return ended
		}
		limit -= n
	}
	return false
}

// readOnce moves the next bytes of a pipe to the output, through the buffer b.
func (c *collector) readOnce(t *outputPipe, fd uintptr, b []byte) (n int, ended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, err := unix.Read(int(fd), b) // no signal interrupts a read that does not block
	if errors.Is(err, unix.EAGAIN) {
		return 0, false
	}
	if n <= 0 {
		t.ended = true
		t.err = cmp.Or(t.err, err)
		return 0, true
	}
	_, _ = c.all.Write(b[:n])
	if t.isParsed && len(c.out) <= process.MaxStdout {
		c.out = append(c.out, b[:n]...)
	}
	return n, false
}

func (c *collector) closeWriters() {
	for _, t := range c.pipes {
		t.write.Close()
	}
}

// childGrace is how long the output is awaited after the end of a program whose children hold its pipes open.
const childGrace = 100 * time.Millisecond

// finish collects all that an ended program has written, however far the readers have fallen behind. Its children get
// up to grace to close the pipes. Reading continues afterwards, so that a process that still holds a pipe gets no SIGPIPE.
func (c *collector) finish(grace time.Duration) {
	late, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()
	for _, t := range c.pipes {
		select {
		case <-t.done:
		case <-late.Done():
			// Control fails only if the reader has just reached the end, and has closed the pipe.
			_ = t.raw.Control(func(fd uintptr) {
				// The limit keeps a child that prints without end from holding up the caller.
				waiting, _ := unix.IoctlGetInt(int(fd), unix.TIOCINQ) // FIONREAD works on every pipe
				c.readWaiting(t, fd, waiting)
			})
		}
	}
}

// isPending reports whether the standard output is empty, but may still come from a child such as tee(1).
func (c *collector) isPending() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stdout.isParsed && !c.stdout.ended && len(c.out) == 0
}

// output returns what has been collected. It fails if the standard output is incomplete.
func (c *collector) output(exit int) (process.Output, error) {
	out := process.Output{Exit: exit, Pending: c.isPending()}
	c.mu.Lock()
	defer c.mu.Unlock()
	out.All = c.all.String()
	if c.stdout.err != nil {
		return out, diag.Errorf("read its output: %w", c.stdout.err)
	}
	if len(c.out) > process.MaxStdout {
		return out, process.ErrOutputTooLong
	}
	out.Stdout = string(c.out)
	return out, nil
}

// awaitBounded waits for the end of a program that writes to log, and reports whether that has come before the end of
// the context. Meanwhile it truncates the log above process.LogLimit. BoundLogs may look only after a second, in which a
// script that prints without end fills the run directory, and so holds up the other groups.
func awaitBounded(ctx context.Context, ended <-chan error, log *os.File) bool {
	ticker := time.NewTicker(process.LogInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ended:
			return true
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
		if info, err := log.Stat(); err == nil && info.Size() > process.LogLimit {
			_ = log.Truncate(0) // the next tick tries again
		}
	}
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
