package main

import (
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"haven/test/chaos/campaign"

	"golang.org/x/sys/unix"
)

// serviceLog records where and when each service ran, from the connections of the
// services' processes.
type serviceLog struct {
	socket net.Listener
	order  func(service string) (before, after []string) // in its group's line

	mu         sync.Mutex
	lifetimes  []*lifetime
	violations []string // violations found so far: second owners, wrong order
}

// lifetime is the record of one process of a service.
type lifetime struct {
	hello
	started   time.Time
	exited    time.Time // zero: still running
	signalled time.Time // when it got SIGTERM; zero: never
	conn      *net.UnixConn
}

func newServiceLog(dir string, order func(string) (before, after []string)) (*serviceLog, error) {
	l := &serviceLog{order: order}
	var err error
	l.socket, err = net.Listen("unix", filepath.Join(dir, "servicelog"))
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			c, err := l.socket.Accept()
			if err != nil {
				return
			}
			go l.follow(c)
		}
	}()
	return l, nil
}

func (l *serviceLog) close() { l.socket.Close() }

// follow records one process from start to exit.
func (l *serviceLog) follow(c net.Conn) {
	defer c.Close()
	var h hello
	if json.NewDecoder(c).Decode(&h) != nil {
		return
	}
	s := l.recordStart(h, c.(*net.UnixConn))
	_, _ = c.Write([]byte{1})
	b := make([]byte, 1)
	for {
		_, err := c.Read(b)
		if err != nil {
			l.mu.Lock()
			s.recordExit()
			l.mu.Unlock()
			return
		}
		l.recordStop(s)
		_, _ = c.Write([]byte{1})
	}
}

// recordStart records the start of a process, and checks the start order within its group.
func (l *serviceLog) recordStart(h hello, c *net.UnixConn) *lifetime {
	before, after := l.order(h.Service)
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &lifetime{hello: h, started: time.Now(), conn: c}
	for _, name := range before {
		if !l.isRunning(name, h.Node) {
			l.addViolation("%s: service %s was started on %s before %s ran there",
				s.started.Format(campaign.TimeLayout), h.Service, h.Node, name)
		}
	}
	for _, name := range after {
		if l.isRunning(name, h.Node) {
			l.addViolation("%s: service %s was started on %s while %s, which comes after it, ran there",
				s.started.Format(campaign.TimeLayout), h.Service, h.Node, name)
		}
	}
	if l.isRunning(h.Service, h.Node) {
		l.addViolation("%s: service %s runs twice on %s", s.started.Format(campaign.TimeLayout), h.Service, h.Node)
	}
	l.lifetimes = append(l.lifetimes, s)
	return s
}

// recordStop records that the process got SIGTERM.
func (l *serviceLog) recordStop(s *lifetime) {
	_, after := l.order(s.Service)
	l.mu.Lock()
	defer l.mu.Unlock()
	s.signalled = time.Now()
	for _, name := range after {
		if l.isRunning(name, s.Node) {
			l.addViolation("%s: service %s was stopped on %s before %s", s.signalled.Format(campaign.TimeLayout), s.Service, s.Node, name)
		}
	}
}

// isRunning reports whether the service runs on the node. The caller holds l.mu.
func (l *serviceLog) isRunning(service, node string) bool {
	return slices.ContainsFunc(l.lifetimes, func(s *lifetime) bool {
		return s.Service == service && s.Node == node && !s.hasExited()
	})
}

// hasExited reports whether the process is gone. It asks the socket, because follow may not have run since.
// The caller holds l.mu.
func (s *lifetime) hasExited() bool {
	if s.exited.IsZero() {
		raw, _ := s.conn.SyscallConn() // fails only without a connection
		_ = raw.Control(func(fd uintptr) {
			if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0); n > 0 {
				s.recordExit()
			}
		})
	}
	return !s.exited.IsZero()
}

func (s *lifetime) recordExit() {
	if s.exited.IsZero() {
		s.exited = time.Now()
	}
}

func (l *serviceLog) addViolation(format string, args ...any) {
	l.violations = append(l.violations, fmt.Sprintf(format, args...))
}

// takeViolations returns the violations found since the last call.
func (l *serviceLog) takeViolations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.violations
	l.violations = nil
	return w
}

// since returns copies of the lifetimes that had not ended at t.
func (l *serviceLog) since(t time.Time) []lifetime {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []lifetime
	for _, s := range l.lifetimes {
		if !s.hasExited() || s.exited.After(t) {
			list = append(list, *s)
		}
	}
	return list
}

// nodesRunning returns the nodes that run a service.
func (l *serviceLog) nodesRunning(service string) (nodes []string) {
	for _, s := range l.since(time.Now()) {
		if s.Service == service && s.exited.IsZero() {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// text is the whole service log, for a failed run.
func (l *serviceLog) text() (lines []string) {
	for _, s := range l.since(time.Time{}) {
		end := "lives"
		if !s.exited.IsZero() {
			end = "to " + s.exited.Format(campaign.TimeLayout)
			if s.signalled.IsZero() {
				end += ", not told to stop"
			} else {
				end += ", told to stop at " + s.signalled.Format(campaign.TimeLayout)
			}
		}
		lines = append(lines, fmt.Sprintf("%s on %s (process %d) from %s %s %s",
			s.Service, s.Node, s.PID, s.started.Format(campaign.TimeLayout), end, s.LockHolder))
	}
	return lines
}
