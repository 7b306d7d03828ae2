package main

import (
	"fmt"
	"sync"
	"time"

	"haven/test/chaos/campaign"
)

// lockFile is one client's view of a lock's file; see Files. Reads come from the server.
type lockFile interface {
	tryLock() (granted bool, err error)
	unlock() error
	read() (uint64, error)
	write(uint64) error
}

// lock audits a file lock that two clients compete for. The holder increments a counter in the file, while the rival
// keeps asking for the lock. It is safe for one goroutine per client.
type lock struct {
	name string
	busy bool // the holder releases it after each write; otherwise only after handOver

	mu sync.Mutex
	lockState
}

// lockState is what the clients have been told about a lock.
type lockState struct {
	holder    string // from after the grant until before the release, so that an overlap is certain
	previous  string // the last holder, which lets its rival go first
	releasing bool
	counter   uint64 // as last acknowledged
	grants    int
	refusals  int
}

func (l *lock) state() lockState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lockState
}

// handOver makes the holder release the lock after its next write.
func (l *lock) handOver() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releasing = true
}

// step is a client's next action as the holder or the rival. Every error is a violation.
func (l *lock) step(client string, f lockFile, writes *progress) error {
	state := l.state()
	switch {
	case state.holder == client:
		return l.increment(f, state, writes)
	case state.holder == "" && state.previous == client:
		return nil
	}
	return l.acquire(client, f)
}

func (l *lock) acquire(client string, f lockFile) error {
	granted, err := f.tryLock()
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if !granted {
		l.refusals++
		return nil
	}
	if l.holder != "" {
		return fmt.Errorf("two holders: %s was granted %s, which %s holds", client, l.name, l.holder)
	}
	l.holder = client
	l.grants++
	return nil
}

func (l *lock) increment(f lockFile, state lockState, writes *progress) error {
	begin := time.Now()
	found, err := f.read()
	if err != nil {
		return err
	}
	if found != state.counter {
		lost := fmt.Errorf("lost write: %s reads %d in %s, but %d was acknowledged", state.holder, found, l.name, state.counter)
		return campaign.NoLostWrite.BrokenBy(lost)
	}
	if err := f.write(found + 1); err != nil {
		return err
	}
	writes.record(begin)

	if release := l.acknowledge(); release {
		return f.unlock()
	}
	return nil
}

// acknowledge counts a write, and reports whether that ends the holder's turn.
func (l *lock) acknowledge() (release bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counter++
	if !l.busy && !l.releasing {
		return false
	}
	l.previous = l.holder
	l.holder = ""
	l.releasing = false
	return true
}
