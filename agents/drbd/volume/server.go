package volume

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"haven/agents/drbd"
	"haven/config"
	"haven/internal/process"
)

const (
	// replyTimeout is how long a request waits for the end of its step.
	replyTimeout = 5 * time.Second
	// stepTimeout allows for mkfs or resize2fs on a large, slow disk.
	stepTimeout = time.Hour
)

// errChanged means that a step was not taken, because the node is no longer as the command has seen it.
var errChanged = errors.New("the node's state has changed since it was checked")

// Request asks a node for its Copy or, if Step or CheckBlank is set, asks the node to take that step or to check the
// disk.
type Request struct {
	Resource string `json:"resource"`
	Disk     string `json:"disk,omitempty"` // default: the disk in the resource file
	Step     Step   `json:"step,omitzero"`
	// CheckBlank asks whether the disk begins with that many zero bytes: at most 1 GiB.
	CheckBlank int64 `json:"check_blank,omitempty"`
	// ID is unique to the step. Repeating a request asks for the step's result.
	ID string `json:"id,omitempty"`
	// Seen is the observation on which the step was decided.
	Seen Copy `json:"seen,omitzero"`
	// Correct, if set, replaces all other fields.
	Correct *Correction `json:"correct,omitempty"`
}

// Reply answers a Request. It is the zero value for a step that has succeeded.
type Reply struct {
	Copy    Copy `json:"copy,omitzero"`
	Blank   bool `json:"blank,omitempty"`   // the answer to CheckBlank
	Running bool `json:"running,omitempty"` // the step has not ended yet
	Changed bool `json:"changed,omitempty"` // the node differs from Seen, and must be observed again
	// Corrected is the answer to Correct: a sentence for each change.
	Corrected []string `json:"corrected,omitempty"`
}

func (r *Request) check() error {
	if err := CheckNames(r.Resource, r.Disk); err != nil {
		return err
	}
	if r.CheckBlank > maxSmallDisk {
		return fmt.Errorf("%d bytes are too many to check for data", r.CheckBlank)
	}
	switch r.Step.Action {
	case writeFile:
		if resource, ok := drbd.ParseResource(r.Step.Arg); !ok || resource.Name != r.Resource {
			return fmt.Errorf("the resource file must define %s and nothing else", r.Resource)
		}
	case format:
		if !slices.Contains(Filesystems, r.Step.Arg) {
			return fmt.Errorf("unknown file system %q", r.Step.Arg)
		}
	}
	return nil
}

// machine is a node's disks and kernel. Tests replace it.
type machine interface {
	// lock keeps the agent from bringing the resource up.
	lock(ctx context.Context, resource string) (unlock func(), err error)
	observe(ctx context.Context, resource, disk string) (Copy, error)
	perform(ctx context.Context, resource string, c *Copy, step Step) error
	correct(ctx context.Context, cluster *config.Cluster, c Correction) (changes []string, err error)
}

// Server answers the requests for one node, and takes one step at a time. It is safe for concurrent use.
// Its callers must be as trusted as root.
type Server struct {
	machine machine
	isBlank func(ctx context.Context, disk string, size int64) (bool, error) // tests replace it too
	log     *slog.Logger
	// latest holds the latest job. Receiving the job locks the server; unlike with a mutex, a request can give up when
	// another request hangs on a dead disk.
	latest chan *job
}

// job is a step that is running or has ended. Its id is the node's revision.
type job struct {
	id     string
	action Action
	began  time.Time
	done   chan struct{}
	err    error // valid once done is closed
}

func (j *job) isRunning() bool {
	select {
	case <-j.done:
		return false
	default:
		return true
	}
}

// NewServer returns the Server of this machine. stateDir must survive a reboot.
func NewServer(runner process.Runner, stateDir string, log *slog.Logger) *Server {
	return newServer(&system{kernel: &drbd.Kernel{Runner: runner}, stateDir: stateDir}, log)
}

func newServer(m machine, log *slog.Logger) *Server {
	s := &Server{machine: m, isBlank: isBlank, log: log, latest: make(chan *job, 1)}
	none := &job{id: rand.Text(), done: make(chan struct{})}
	close(none.done)
	s.latest <- none
	return s
}

// Serve answers a request. A step continues after ctx has ended.
func (s *Server) Serve(ctx context.Context, r Request) (Reply, error) {
	if err := r.check(); err != nil {
		return Reply{}, err
	}
	if r.CheckBlank > 0 { // the check only reads, and needs no lock
		blank, err := s.isBlank(ctx, r.Disk, r.CheckBlank)
		if err != nil {
			return Reply{}, fmt.Errorf("cannot check that %s is blank: %w", r.Disk, err)
		}
		return Reply{Blank: blank}, nil
	}
	j, err := s.lock(ctx)
	if err != nil {
		return Reply{}, err
	}
	if r.Step.Action == "" {
		defer func() { s.latest <- j }()
		c, err := s.observe(ctx, j, r)
		return Reply{Copy: c}, err
	}

	if j.id == r.Seen.Revision && !j.isRunning() {
		j = &job{id: r.ID, action: r.Step.Action, began: time.Now(), done: make(chan struct{})}
		go func() {
			defer close(j.done)
			j.err = s.take(context.WithoutCancel(ctx), r)
		}()
	}
	s.latest <- j
	if j.id != r.ID {
		return Reply{Changed: true}, nil
	}
	select {
	case <-j.done:
	case <-time.After(replyTimeout):
		return Reply{Running: true}, nil
	}
	if errors.Is(j.err, errChanged) {
		return Reply{Changed: true}, nil
	}
	return Reply{}, j.err
}

// lock returns the latest job. Sending a job to Server.latest unlocks the server.
func (s *Server) lock(ctx context.Context) (*job, error) {
	select {
	case j := <-s.latest:
		return j, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("an earlier request is hung, perhaps on a disk: %w", context.Cause(ctx))
	}
}

func (s *Server) observe(ctx context.Context, latest *job, r Request) (Copy, error) {
	if latest.isRunning() {
		return Copy{Busy: latest.action, BusyFor: time.Since(latest.began)}, nil
	}
	unlock, err := s.machine.lock(ctx, r.Resource)
	if err != nil {
		return Copy{}, err
	}
	defer unlock()
	c, err := s.machine.observe(ctx, r.Resource, r.Disk)
	c.Revision = latest.id
	return c, err
}

func (s *Server) take(ctx context.Context, r Request) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	unlock, err := s.machine.lock(ctx, r.Resource)
	if err != nil {
		return err
	}
	defer unlock()

	// Between the decision and now, the disk may have got data, or the node may have become Primary.
	now, err := s.machine.observe(ctx, r.Resource, r.Disk)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(now.basis(), r.Seen.basis()) {
		return errChanged
	}
	if r.Step.Action == claim {
		return nil
	}
	s.log.Info("haven drbd: "+descriptions[r.Step.Action], "resource", r.Resource, "disk", now.Disk.Path)
	return s.machine.perform(ctx, r.Resource, &now, r.Step)
}

// basis returns the copy without the fields that may change between a decision and its step.
func (c *Copy) basis() Copy {
	b := *c
	b.Node = ""
	b.Revision = ""
	b.Device.Sync = ""
	return b
}
