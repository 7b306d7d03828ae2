package resources

import (
	"time"

	"haven/agents"
	"haven/cluster"
	"haven/process"
)

// settling is how long what changes on this node is gathered after it has been heeded: a
// change of the network is a dozen events. Where it never ends, as on a machine that runs
// containers, the time doubles up to the longest.
const settling, settlingMost = 50 * time.Millisecond, time.Second

// heeding is what a change of this node may matter to.
type heeding struct {
	watched map[agents.Holder]bool
	// resting are the resources whose last operation found something amiss with what they
	// rest on: an interface that is missing, down or without carrier.
	resting map[string]resting
}

type resting struct {
	on agents.Holder
	cluster.Suspect
}

// heed follows what an agent sees of this node's changes, from its first operation on.
func (m *Manager) heed(w agents.Holder) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.heeding.watched[w] || m.base.Err() != nil {
		return
	}
	m.heeding.watched[w] = true
	heard := make(chan struct{}, 1)
	m.work.Go(func() {
		for m.base.Err() == nil {
			err := w.Watch(m.base, func() {
				select {
				case heard <- struct{}{}:
				default:
				}
			})
			if m.base.Err() == nil {
				m.o.Log.Warn("cannot watch for changes of this node; what they do to its resources is found later", "error", err)
				_ = process.Pause(m.base, 5*time.Second)
			}
		}
	})
	m.work.Go(func() {
		for pause := settling; ; {
			select {
			case <-heard:
				m.changed(w)
				_ = process.Pause(m.base, pause)
				if pause = min(2*pause, settlingMost); len(heard) == 0 {
					pause = settling
				}
			case <-m.base.Done():
				return
			}
		}
	})
}

// changed has everything looked at that rests on what an agent has seen change.
func (m *Manager) changed(w agents.Holder) {
	m.keeper.changed()
	m.standbys.look()
	m.mu.Lock()
	var suspects []cluster.Suspect
	for _, x := range m.heeding.resting {
		if x.on == w {
			suspects = append(suspects, x.Suspect)
		}
	}
	m.mu.Unlock()
	for _, s := range suspects {
		m.o.Deliver(s)
	}
}

// rests notes how an operation has found what the resource rests on.
func (m *Manager) rests(op cluster.Operation, on agents.Holder, outcome cluster.Outcome, reason string) {
	key := agents.Key(op.Group, op.Resource.Name)
	m.mu.Lock()
	defer m.mu.Unlock()
	if outcome == cluster.Unable || outcome == cluster.Soft || outcome == cluster.Stopped && reason != "" {
		m.heeding.resting[key] = resting{on, cluster.Suspect{Group: op.Group, Resource: op.Resource.Name}}
	} else {
		delete(m.heeding.resting, key)
	}
}
