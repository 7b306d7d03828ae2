// Package fileproxy accesses files through a child process.
//
// A thread that waits for a hung disk cannot be killed, and keeps its whole process from exiting. A daemon must stay
// able to exit and to be restarted, so it lets a child wait instead. The functions behave like those of package os, and
// block for as long as the disk does. Each acts with the effective user and group of the calling thread. They are safe for
// concurrent use.
//
// Before [Enable], and whenever the child is unavailable, the calling process accesses the file itself. So a failure of the
// child does not make a file seem missing. If the child dies during a change, the change is repeated, and may then fail.
package fileproxy

import (
	"errors"
	"io"
	"net/rpc"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// helper is the child process.
var helper = process.Helper{Args: []string{"haven-files", "serve"}, Env: []string{"GOMAXPROCS=1"}}

// init makes any program that contains this package act as the child.
func init() { helper.ServeIfChild(serve) }

func serve() {
	server := rpc.NewServer()
	if err := server.Register(Service{}); err != nil {
		unix.Exit(1)
	}
	server.ServeConn(pipes{os.Stdin, os.Stdout})
}

// pipes is a connection that is made of two pipes.
type pipes struct {
	io.Reader
	io.WriteCloser
}

// Service is the child's side. It is exported only for package rpc.
type Service struct{}

// Do carries out a request with the user and the group of the caller (setfsuid(2)).
func (Service) Do(q Request, r *Reply) error {
	if q.UID != os.Geteuid() || q.GID != os.Getegid() {
		runtime.LockOSThread() // the thread ends with this goroutine, and so does its identity
		_ = unix.Setfsgid(q.GID)
		_ = unix.Setfsuid(q.UID)
		uid, _ := unix.SetfsuidRetUid(-1) // only a further call tells whether the change has succeeded
		gid, _ := unix.SetfsgidRetGid(-1)
		if uid != q.UID || gid != q.GID {
			return errors.New("cannot act as the caller's user")
		}
	}
	*r = q.execute()
	return nil
}

var (
	enabled atomic.Bool

	mu    sync.Mutex
	child *rpc.Client // nil if there is none
)

// Enable makes this process use a child from now on. The child starts with the first access, and exits with its parent.
func Enable() { enabled.Store(true) }

// call carries out a request.
func call(q Request) (Reply, error) {
	q.UID, q.GID = os.Geteuid(), os.Getegid()
	var r Reply
	if !enabled.Load() || callChild(q, &r) != nil {
		r = q.execute()
	}
	return r, r.Failure.err()
}

func callChild(q Request, r *Reply) error {
	c, err := ensureChild()
	if err != nil {
		return err
	}
	err = c.Call("Service.Do", q, r)
	if err != nil && !errors.As(err, new(rpc.ServerError)) {
		forget(c)
	}
	return err
}

func ensureChild() (*rpc.Client, error) {
	mu.Lock()
	defer mu.Unlock()
	if child != nil {
		return child, nil
	}
	// The calling thread may have given up its privileges, and the child would inherit that.
	started := make(chan error)
	go func() {
		var err error
		child, err = startChild()
		started <- err
	}()
	err := <-started
	return child, err
}

func startChild() (*rpc.Client, error) {
	cmd, requests, replies, err := helper.Start()
	if err != nil {
		return nil, err
	}
	go func() { _ = cmd.Wait() }() // the next call notices that the child has exited
	return rpc.NewClient(pipes{replies, requests}), nil
}

// forget discards a child that has failed, so that the next call starts another one.
func forget(c *rpc.Client) {
	mu.Lock()
	defer mu.Unlock()
	if child == c {
		child = nil
		c.Close()
	}
}
