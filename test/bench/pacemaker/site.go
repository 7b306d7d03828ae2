package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"haven/internal/process"
	"haven/test/lab/nspawn"
)

const (
	address       = "10.77.1.100"
	hasAddress    = "ip -o address | grep -qF ' " + address + "/'"
	timeout       = 2 * time.Minute // of every command and wait
	settleDelay   = 5 * time.Second // before each measurement
	probeInterval = 5 * time.Millisecond
)

// site is a lab with a manager.
type site struct {
	*nspawn.Lab
	manager
	owner, standby string
}

func (s *site) run(ctx context.Context, host, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out, code, err := s.Container(host).Run(ctx, script)
	if err == nil && code != 0 {
		err = fmt.Errorf("on %s: %s: exit code %d\n%s", host, script, code, out)
	}
	return strings.TrimSpace(out), err
}

// await retries a script until it succeeds on one of the hosts, and returns that host. It polls only once
// a second, so as not to disturb the measurement.
func (s *site) await(ctx context.Context, script string, hosts ...string) (host string, err error) {
	deadline := time.Now().Add(timeout)
	for time.Now().Before(deadline) {
		if err := process.Pause(ctx, time.Second); err != nil {
			break
		}
		for _, host := range hosts {
			_, err = s.run(ctx, host, script)
			if err == nil {
				return host, nil
			}
		}
	}
	return "", errors.Join(err, ctx.Err())
}

// settle waits until all nodes are online and idle, and finds the owner.
func (s *site) settle(ctx context.Context) (err error) {
	for _, node := range []string{"n1", "n2"} {
		if _, err := s.await(ctx, s.ready, node); err != nil {
			return err
		}
	}
	// A fault must not always come at the same point of a manager's cycle.
	if err := process.Pause(ctx, settleDelay+rand.N(time.Second)); err != nil {
		return err
	}
	s.owner, err = s.await(ctx, hasAddress, "n1", "n2")
	if err != nil {
		return err
	}
	s.standby = "n1"
	if s.owner == "n1" {
		s.standby = "n2"
	}
	return nil
}

// memory returns the proportional set size of the manager's processes on the owner, in MiB.
func (s *site) memory(ctx context.Context) (float64, error) {
	out, err := s.run(ctx, s.owner, `for unit in `+s.units+`; do
		for pid in $(ps -eo pid=,unit= | awk -v unit=$unit.service '$2 == unit { print $1 }'); do cat /proc/$pid/smaps_rollup 2>/dev/null; done
	done | awk '$1 == "Pss:" { sum += $2 } END { print sum / 1024; exit !sum }'`)
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(out, 64)
}

func (s *site) plannedMove(ctx context.Context) (float64, error) {
	outage, err := s.outage(ctx, func() error {
		_, err := s.run(ctx, s.owner, fmt.Sprintf(s.move, s.standby))
		return err
	})
	if err == nil {
		_, err = s.run(ctx, s.owner, s.clear)
	}
	return outage, err
}

func (s *site) powerCut(ctx context.Context) (float64, error) {
	outage, err := s.outage(ctx, s.Container(s.owner).PowerCut)
	if err == nil {
		err = s.Container(s.owner).PowerOn(ctx)
	}
	return outage, err
}

// outage returns the client's longest wait for an answer, in milliseconds, while a fault moves the address to the standby.
func (s *site) outage(ctx context.Context, fault func() error) (float64, error) {
	probing, stop := context.WithCancel(ctx)
	defer stop()
	answers := s.probe(probing)
	var last time.Time
	var longest time.Duration
	awaitAnswer := func(since time.Time) error {
		deadline := time.After(timeout)
		for last.Before(since) {
			select {
			case at := <-answers:
				if !last.IsZero() {
					longest = max(longest, at.Sub(last))
				}
				last = at
			case <-ctx.Done():
				return ctx.Err()
			case <-deadline:
				return errors.New("the client gets no answer")
			}
		}
		return nil
	}

	if err := awaitAnswer(time.Now()); err != nil {
		return 0, err
	}
	if err := fault(); err != nil {
		return 0, err
	}
	if _, err := s.await(ctx, hasAddress, s.standby); err != nil {
		return 0, err
	}
	err := awaitAnswer(time.Now())
	return longest.Seconds() * 1000, err
}

// probe tries to connect from the client until ctx ends, and reports when it was answered. Nothing listens
// at the port: a refusal is the answer of a node that has the address.
func (s *site) probe(ctx context.Context) <-chan time.Time {
	answers := make(chan time.Time, 3*timeout/probeInterval) // more than one measurement can get
	var inOrder sync.Mutex
	go func() {
		dialer := net.Dialer{Timeout: 50 * time.Millisecond}
		tick := time.Tick(probeInterval)
		for ctx.Err() == nil {
			go func() {
				_, err := s.Container("c1").Dial(ctx, dialer, address+":7")
				if errors.Is(err, syscall.ECONNREFUSED) {
					inOrder.Lock()
					defer inOrder.Unlock()
					answers <- time.Now()
				}
			}()
			<-tick
		}
	}()
	return answers
}
