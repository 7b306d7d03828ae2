package volume

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"haven/internal/process"
)

const (
	minPoll          = 100 * time.Millisecond
	maxPoll          = time.Second
	progressInterval = 3 * time.Second
	// stallTimeout is how long a command waits while nothing changes.
	stallTimeout = time.Minute
)

// ErrDryRun ends a dry run that has found something to do.
var ErrDryRun = errors.New("dry run")

// Command is one run of create, resync, grow or delete. It is not safe for concurrent use.
type Command struct {
	Resource string
	// Nodes must be in the same order in every run: the first one makes the file system.
	Nodes [2]string
	// Disks has the backing devices by node. The default is the one in the resource file.
	Disks map[string]string
	// Confirmed lists what may be overwritten, as NODE:DEVICE.
	Confirmed []string
	// Unattended means that nobody can be asked. A disk of up to 1 GiB then needs no confirmation if it is all zeros.
	Unattended bool
	// DryRun shows the questions instead of asking them, and ends with ErrDryRun before the first step.
	DryRun bool
	// Call passes a request to a node's Server. It must be safe for concurrent use.
	Call func(ctx context.Context, node string, r Request) (Reply, error)
	// Confirm asks the operator, and returns an error unless all is confirmed.
	Confirm func(ctx context.Context, questions []Overwrite) error
	// Progress prints a line.
	Progress func(text string)
}

// Result is the outcome of a successful command.
type Result struct {
	Copies  [2]*Copy // in the order of Command.Nodes
	Changed bool     // the command has taken a step
	Resized bool     // one of its steps has grown the DRBD device
}

// Run works until the goal is reached. If ctx ends, a step in progress continues on its node.
func (c *Command) Run(ctx context.Context, goal Goal) (Result, error) {
	s := &situation{resource: c.Resource, confirmed: slices.Clone(c.Confirmed), unattended: c.Unattended, blank: map[string]bool{}}
	var w waiter
	for {
		if err := c.observe(ctx, s); err != nil {
			return Result{}, err
		}
		d, err := s.next(goal)
		if err != nil {
			return Result{}, err
		}

		switch {
		case d.confirm != nil:
			err = c.confirm(ctx, s, d.confirm)
		case d.checkBlank != nil:
			err = c.checkBlank(ctx, s, d.checkBlank)
			w = waiter{}
		case d.wait != "" && c.DryRun:
			c.Progress(d.wait)
			err = ErrDryRun
		case d.wait != "":
			err = w.wait(ctx, d.wait, c.Progress)
		case d.step.Action == "":
			resized := slices.ContainsFunc(s.taken, func(t Step) bool { return t.Action == resize })
			return Result{Copies: s.copies, Changed: len(s.taken) > 0, Resized: resized}, nil
		case c.DryRun:
			c.Progress("the first step would be, on " + d.step.Node + ": " + descriptions[d.step.Action])
			err = ErrDryRun
		case s.isRepetition(d.step):
			err = w.wait(ctx, d.step.Node+": waiting for the result of "+descriptions[d.step.Action], c.Progress)
		default:
			err = c.take(ctx, s, d.step)
			if errors.Is(err, errChanged) {
				err = w.wait(ctx, "the state has changed; checking again", c.Progress)
			} else {
				w = waiter{}
			}
		}
		if err != nil {
			return Result{}, err
		}
	}
}

// confirm asks the operator the questions, and records the confirmations.
func (c *Command) confirm(ctx context.Context, s *situation, questions []Overwrite) error {
	for _, question := range questions {
		s.confirmed = append(s.confirmed, question.Target)
		if c.DryRun {
			c.Progress(question.Reason)
		}
	}
	if c.DryRun {
		return nil
	}
	return c.Confirm(ctx, questions)
}

// observe fills in the copies.
func (c *Command) observe(ctx context.Context, s *situation) error {
	var errs [2]error
	var calls sync.WaitGroup
	for i, node := range c.Nodes {
		calls.Go(func() { s.copies[i], errs[i] = c.observeNode(ctx, node, c.Disks[node]) })
	}
	calls.Wait()
	if err := cmp.Or(errs[0], errs[1]); err != nil {
		return err
	}

	// A new machine has no file yet, so the peer's file says which disk the new machine is to use.
	for i, own := range s.copies {
		if own.Busy != "" || own.isDefined() || own.Disk.Path != "" {
			continue
		}
		if disk := diskOf(s.copies[1-i].File.Text, own.Host.Name); disk != "" {
			s.copies[i], errs[i] = c.observeNode(ctx, own.Node, disk)
		}
	}
	return cmp.Or(errs[0], errs[1])
}

// observeNode returns what a node has of the resource. The default for disk is the one in its resource file.
func (c *Command) observeNode(ctx context.Context, node, disk string) (*Copy, error) {
	reply, err := c.Call(ctx, node, Request{Resource: c.Resource, Disk: disk})
	if err != nil {
		return nil, err
	}
	reply.Copy.Node = node
	return &reply.Copy, nil
}

// FileOn returns the resource's file on a node. It waits while the node is busy.
func (c *Command) FileOn(ctx context.Context, node string) (File, error) {
	var w waiter
	for {
		seen, err := c.observeNode(ctx, node, "")
		if err != nil {
			return File{}, err
		}
		if seen.Busy == "" {
			return seen.File, nil
		}
		if err := w.wait(ctx, seen.busyText(), c.Progress); err != nil {
			return File{}, err
		}
	}
}

// take takes a step, or returns errChanged. It first claims the other node. The claim checks that the other node is
// also still as observed. If two commands have seen the same state, the claim lets only one proceed. Unlike a lock, a
// claim leaves nothing behind when a command is killed.
func (c *Command) take(ctx context.Context, s *situation, step Step) error {
	own, peer := s.copies[0], s.copies[1]
	if own.Node != step.Node {
		own, peer = peer, own
	}
	if peer.Busy == "" {
		if err := c.send(ctx, peer, own.Node, Step{Action: claim}); err != nil {
			return err
		}
	}
	c.Progress(own.Node + ": " + descriptions[step.Action])
	if err := c.send(ctx, own, peer.Node, step); err != nil {
		return err
	}
	s.taken = append(s.taken, step)
	return nil
}

// send has a node take a step, and waits for its end.
func (c *Command) send(ctx context.Context, seen *Copy, peer string, step Step) error {
	request := Request{Resource: c.Resource, Disk: seen.Disk.Path, ID: rand.Text(), Step: step, Seen: *seen}
	began := time.Now()
	for {
		reply, err := c.Call(ctx, seen.Node, request)
		switch {
		case err != nil:
			return err
		case reply.Changed:
			return errChanged
		case !reply.Running:
			return nil
		}
		c.Progress(fmt.Sprintf("%s: still %s (%v)",
			seen.Node, descriptions[step.Action], time.Since(began).Round(time.Second)))
		if step.Action != format {
			continue
		}

		// Without the peer mkfs does not end; see situation.next.
		other, err := c.observeNode(ctx, peer, "")
		if err != nil {
			return err
		}
		if other.Busy == "" && other.Device.State == "" {
			return errChanged
		}
	}
}

// waiter paces the polling, reports progress, and notices when progress has stalled.
type waiter struct {
	text             string
	changed, printed time.Time
	pause            time.Duration
}

func (w *waiter) wait(ctx context.Context, text string, progress func(string)) error {
	if text != w.text {
		w.text = text
		w.changed = time.Now()
	}
	if time.Since(w.changed) > stallTimeout {
		return fmt.Errorf("no progress for %v (%s): see journalctl -k on both nodes, "+
			"and check that they can reach each other at the addresses and TCP port in /etc/drbd.d; "+
			"then repeat the command", stallTimeout, text)
	}
	if w.changed.After(w.printed) && time.Since(w.printed) >= progressInterval {
		progress(text)
		w.printed = time.Now()
	}
	w.pause = min(max(2*w.pause, minPoll), maxPoll)
	return process.Pause(ctx, w.pause)
}
