package fileproxy

import (
	"encoding/gob"
	"errors"
	"io"
	"os"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"

	"haven/internal/process"
)

// Requests and replies are numbered, so that a request for a hung disk holds up no other. Package net/rpc would do the
// same, but finds methods by reflection, and the linker would then keep all unused methods in the daemon.

var helper = process.Helper{Args: []string{"haven-files", "serve"}, Env: []string{"GOMAXPROCS=1"}}

// init makes any program that contains this package act as the child.
func init() { helper.ServeIfChild(serve) }

// serve carries out the parent's requests concurrently, until the end of the input.
func serve() {
	requests := gob.NewDecoder(os.Stdin)
	replies := gob.NewEncoder(os.Stdout)
	for {
		var q request
		if err := requests.Decode(&q); err != nil {
			return
		}
		go func() {
			r := q.executeAsCaller()
			r.ID = q.ID
			if err := replies.Encode(r); err != nil {
				unix.Exit(1) // or the parent would wait for this reply for ever
			}
		}()
	}
}

// executeAsCaller carries out a request with the user and the group of the caller (setfsuid(2)). It needs a goroutine of
// its own.
func (q request) executeAsCaller() reply {
	if q.UID != os.Geteuid() || q.GID != os.Getegid() {
		runtime.LockOSThread() // the thread ends with this goroutine, and so does its identity
		_ = unix.Setfsgid(q.GID)
		_ = unix.Setfsuid(q.UID)
		uid, _ := unix.SetfsuidRetUid(-1) // only a further call tells whether the change has succeeded
		gid, _ := unix.SetfsgidRetGid(-1)
		if uid != q.UID || gid != q.GID {
			return reply{Refused: true}
		}
	}
	return q.execute()
}

// child is the parent's connection to a child process.
type child struct {
	requests io.Closer
	encoder  *gob.Encoder
	ended    chan struct{} // closed when no further reply can arrive

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]chan<- reply // by the ID of the request
}

func startChild() (*child, error) {
	cmd, requests, replies, err := helper.Start()
	if err != nil {
		return nil, err
	}
	c := &child{
		requests: requests,
		encoder:  gob.NewEncoder(requests),
		ended:    make(chan struct{}),
		waiting:  map[uint64]chan<- reply{},
	}
	go func() {
		c.deliverReplies(gob.NewDecoder(replies))
		close(c.ended)
		_ = cmd.Wait() // the callers learn of the end from c.ended
	}()
	return c, nil
}

// call sends a request, and waits for its reply. After an error, the child is of no further use.
func (c *child) call(q request) (reply, error) {
	result := make(chan reply, 1)
	c.mu.Lock()
	c.lastID++
	q.ID = c.lastID
	c.waiting[q.ID] = result
	c.mu.Unlock()

	if err := c.encoder.Encode(q); err != nil {
		return reply{}, err
	}
	select {
	case r := <-result:
		return r, nil
	case <-c.ended:
		return reply{}, errors.New("the child process has exited")
	}
}

// deliverReplies passes each reply to its caller, until the child's output ends.
func (c *child) deliverReplies(replies *gob.Decoder) {
	for {
		var r reply
		if err := replies.Decode(&r); err != nil {
			return
		}
		c.mu.Lock()
		if result, ok := c.waiting[r.ID]; ok {
			result <- r
			delete(c.waiting, r.ID)
		}
		c.mu.Unlock()
	}
}
