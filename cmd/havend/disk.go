package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/cluster"
	"haven/control"
	"haven/membership/store"
)

const (
	// diskRetry is the pause before a disk that takes nothing is tried again.
	diskRetry = time.Second
	// diskLook is how often its room is looked at.
	diskLook = 10 * time.Second
	// diskPatience is how long the end of the daemon waits for a disk that hangs.
	diskPatience = 3 * time.Second
)

// awaitStore opens the store. One that cannot be read, or made, is tried again and again: a
// daemon that ends would only be started again, in vain, and could tell nobody why. delay is
// what a commit takes, where the store belongs to no cluster yet.
func (d *daemon) awaitStore() (stored cluster.Stored, delay time.Duration, err error) {
	var refusal *control.Refusal
	for said := ""; ; time.Sleep(diskRetry) {
		stored, delay, err = d.openStore()
		if err == nil || errors.Is(err, store.ErrInUse) {
			if refusal != nil {
				_ = refusal.Close()
			}
			return stored, delay, err
		}
		why := control.Error{Code: cluster.CodeUnavailable, Text: fmt.Sprintf("havend waits for its disk, and has no part in the cluster until then: %v", err)}
		if why.Text != said {
			said = why.Text
			d.log.Error(said)
			// Started is all that it can be.
			_, _ = sd.SdNotify(false, sd.SdNotifyReady+"\nSTATUS="+strings.ReplaceAll(said, "\n", " "))
		}
		_, _ = sd.SdNotify(false, sd.SdNotifyWatchdog)
		if refusal != nil {
			refusal.Say(why)
		} else if refusal, err = control.Refuse(d.settings.socket, why); err != nil {
			return stored, delay, err
		}
	}
}

func (d *daemon) openStore() (stored cluster.Stored, delay time.Duration, err error) {
	if d.store, _, err = store.Open(d.settings.stateDir, d.source.Node); err != nil {
		return stored, 0, err
	}
	stored, returned, err := d.store.Recall(filepath.Join(d.settings.runDir, "store"), d.boot)
	if returned {
		d.log.Warn("the cluster's log was put back to an earlier state while this machine was running: its newest state, which is still in memory, is used instead", "directory", d.settings.stateDir)
	}
	if err != nil {
		_ = d.store.Close()
	}
	if err != nil || stored.Identity.Lineage != "" {
		return stored, 0, err
	}
	// How slow the disk is becomes part of what a new cluster agrees on.
	if delay, err = d.store.Measure(20); err != nil {
		_ = d.store.Close()
	}
	return stored, delay, err
}

// logDisk is where Store effects end: the store, and what the core knows of its disk.
type logDisk struct {
	store interface {
		Save(cluster.Store) error
		Look() (store.Room, error)
	}
	dir     string
	deliver func(cluster.Event)
	told    cluster.DiskState
	waiting []uint64 // Stores that are not on the disk yet
}

// write carries out Store effects in their order until the context ends. A disk that takes
// nothing is tried again and again; the core knows what to do without it. The error is one
// that no repetition mends.
func (l *logDisk) write(ctx context.Context, stores *queue[cluster.Store]) error {
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
			room, err := l.store.Look()
			l.heed(err, room)
			look.Reset(diskLook)
		case <-stores.ready:
			for _, s := range stores.take(nil, math.MaxInt) {
				err := l.store.Save(s)
				if errors.Is(err, store.ErrMisfit) {
					return fmt.Errorf("write the cluster's log: %w", err)
				}
				l.waiting = append(l.waiting, s.Seq)
				l.heed(err, store.Room{})
			}
		}
		if l.told.Fault != "" {
			look.Reset(diskRetry)
		}
	}
}

// heed tells the core what has become of its Stores, and how the disk is.
func (l *logDisk) heed(err error, room store.Room) {
	now := cluster.DiskState{Low: l.told.Low}
	if err != nil {
		now.Fault = fault(l.dir, err)
	}
	if room.Size > 0 {
		now.Low = low(l.dir, room)
	}
	if now != l.told {
		l.told = now
		l.deliver(now)
	}
	if err != nil {
		return
	}
	for _, seq := range l.waiting {
		l.deliver(cluster.Saved{Seq: seq})
	}
	l.waiting = l.waiting[:0]
}

// fault is why a disk takes nothing, in short.
func fault(dir string, err error) string {
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return fmt.Sprintf("%s: %v", dir, errno)
	}
	return err.Error()
}

// low says how little room there is when it is less than a twentieth and less than a
// gibibyte; else it is empty. Whole percents do not change all the time.
func low(dir string, r store.Room) string {
	if r.Free >= r.Size/20 || r.Free >= 1<<30 {
		return ""
	}
	return fmt.Sprintf("%d %% of the file system of %s", 100*r.Free/r.Size, dir)
}

// startStoring begins to write the cluster's log. Its end closes the store.
func (d *daemon) startStoring(ctx context.Context) (func(), error) {
	return patiently(diskPatience, func(ctx context.Context) {
		l := &logDisk{store: d.store, dir: d.settings.stateDir, deliver: d.inbox.put}
		if err := l.write(ctx, d.stores); err != nil {
			d.fail(err)
		}
		_ = d.store.Close()
	})(ctx)
}

// hold passes on until when this node may run what it runs; only the newest
// counts.
func (d *daemon) hold(until cluster.Instant) {
	d.manager.Hold(until)
	select {
	case <-d.holds:
	default:
	}
	d.holds <- until
}

// writeHolds keeps the deadline for a daemon that is started again in this boot.
func (d *daemon) writeHolds(ctx context.Context) {
	file := store.NewHoldFile(d.holdFile(), d.boot)
	defer file.Close()
	told := false // it comes with every beat
	for {
		select {
		case <-ctx.Done():
			return
		case until := <-d.holds:
			err := file.Write(until)
			if err != nil && !told {
				d.log.Warn("the deadline of this node's grants could not be noted: a restarted daemon will stop its groups", "error", err)
			}
			told = err != nil
		}
	}
}
