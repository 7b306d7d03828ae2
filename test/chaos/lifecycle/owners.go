package main

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"haven/internal/process"
)

// sampleInterval is how often the kernels are asked for their addresses.
const sampleInterval = 100 * time.Millisecond

// watcher aborts the test of a cluster as soon as a group has two owners, or a released resource is touched.
// It does not ask the daemons.
type watcher struct {
	done sync.WaitGroup
	// stalled is the total time for which the test machine itself has stalled, in nanoseconds. It does
	// not count against Haven.
	stalled atomic.Int64
}

func watch(l *harness) *watcher {
	w := new(watcher)
	w.done.Go(func() {
		for {
			before := time.Now()
			if err := process.Pause(l.ctx, sampleInterval); err != nil {
				return
			}
			if late := time.Since(before) - sampleInterval; late > sampleInterval {
				w.stalled.Add(int64(late))
			}
			if err := l.checkSingleOwner(); err != nil {
				l.trial.Abort(fmt.Errorf("two owners: %w", err))
			}
			if err := l.checkReleased(); err != nil {
				l.trial.Abort(err)
			}
		}
	})
	return w
}

// stopwatch returns a function that reports the elapsed time, excluding stalls.
func (w *watcher) stopwatch() func() time.Duration {
	begin := time.Now()
	stalled := w.stalled.Load()
	return func() time.Duration { return time.Since(begin) - time.Duration(w.stalled.Load()-stalled) }
}

// checkSingleOwner returns an error if a service or a virtual IP is on two machines.
func (l *harness) checkSingleOwner() error {
	if text, _ := os.ReadFile(filepath.Join(l.lab.Dir(), conflictFile)); len(text) > 0 {
		return fmt.Errorf("%s", text)
	}
	holders := map[netip.Addr]*machine{}
	for _, m := range l.machines {
		list, _ := m.Addresses() // none while it is being switched off
		for _, a := range list {
			address, _ := netip.AddrFromSlice(a.IP.To4())
			if !l.lab.Prefix(0).Contains(address) {
				continue
			}
			// Check the first holder again: the address may have moved between the two samples.
			if first := holders[address]; first != nil && first.HasAddress(address) {
				return fmt.Errorf("%s and %s have %s", first.Name(), m.Name(), address)
			}
			holders[address] = m
		}
	}
	return nil
}

// servingNode returns the node that serves a group: it answers the client, and it alone has the address
// and the process.
func (l *harness) servingNode(g group) (string, error) {
	var has, runs []string
	for _, m := range l.machines {
		if m.HasAddress(g.address().Addr()) {
			has = append(has, m.Name())
		}
		if m.runs(g) {
			runs = append(runs, m.Name())
		}
	}
	if len(has) != 1 || !slices.Equal(has, runs) {
		return "", fmt.Errorf("%s has its address on %v and its process on %v", g.name(), has, runs)
	}

	var answer []byte
	err := l.lab.Client().Do(func() error {
		conn, err := net.DialTimeout("tcp", g.address().String(), 500*time.Millisecond)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(500 * time.Millisecond))
		if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
			return err
		}
		answer, err = io.ReadAll(conn)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("%s on %s does not answer the client: %w", g.name(), has[0], err)
	}
	if !strings.HasSuffix(string(answer), has[0]) {
		return "", fmt.Errorf("%s on %s answers %q", g.name(), has[0], answer)
	}
	return has[0], nil
}

// checkServing returns an error about the first of the groups that does not serve.
func (l *harness) checkServing(groups []group) error {
	for _, g := range groups {
		if _, err := l.servingNode(g); err != nil {
			return err
		}
	}
	return nil
}
