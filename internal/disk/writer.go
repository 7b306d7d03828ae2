package disk

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"
)

// serveWrites answers each directory that it reads with the error number of TryWrite, until the end of its input.
func serveWrites(in io.Reader, out io.Writer) {
	requests := json.NewDecoder(in)
	var dir string
	for requests.Decode(&dir) == nil {
		var errno unix.Errno
		if err := TryWrite(dir); err != nil && !errors.As(err, &errno) {
			errno = unix.EINVAL
		}
		_ = json.NewEncoder(out).Encode(errno) // the parent may have exited
	}
}

// Writer calls TryWrite in a child process, which it keeps for the next call. So the calling program can still exit
// while a write is blocked. The zero value is ready for use.
type Writer struct {
	mu    sync.Mutex
	child *writerChild // nil if there is none
}

type writerChild struct {
	cmd      *exec.Cmd
	requests io.WriteCloser
	answers  *json.Decoder
}

// TryWrite is like the function of that name. It also fails if the child cannot start or has died; the next call then
// starts another one. Calls must not overlap.
func (w *Writer) TryWrite(dir string) error {
	child, err := w.ensureChild()
	if err != nil {
		return errors.New("cannot start " + proberName + ": " + err.Error()) // not wrapped: the errno is not about dir
	}
	_ = json.NewEncoder(child.requests).Encode(dir) // a child that has exited gives no answer
	var errno unix.Errno
	if err := child.answers.Decode(&errno); err != nil {
		w.Close()
		return errors.New(proberName + " has exited")
	}
	if errno != 0 {
		return &fs.PathError{Op: "write", Path: dir, Err: errno}
	}
	return nil
}

func (w *Writer) ensureChild() (*writerChild, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.child != nil {
		return w.child, nil
	}
	cmd, requests, answers, err := writeHelper.Start()
	if err != nil {
		return nil, err
	}
	w.child = &writerChild{cmd, requests, json.NewDecoder(answers)}
	return w.child, nil
}

// Close tells the child process to exit, without waiting for that. It may be called at any time, and the Writer may be
// used again afterwards.
func (w *Writer) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	child := w.child
	if child == nil {
		return
	}
	w.child = nil
	child.requests.Close()
	go func() { _ = child.cmd.Wait() }()
}
