package observer

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"haven/test/chaos/campaign"
	"haven/test/chaos/span"
)

// Services records where and when each service ran, from the connections of the services' processes. It also checks the
// order of their starts and stops.
type Services struct {
	socket     net.Listener
	onConflict func(resource string, err error)

	mu        sync.Mutex
	processes []*Process
	lines     [][]string // the services of each line that may be in force, in their order
	disorder  error
}

// Process is the record of one process of a service.
type Process struct {
	hello
	Started time.Time
	Exited  time.Time // zero: it still runs

	signalled time.Time // when it got SIGTERM; zero: never
	conn      *net.UnixConn
}

func newServices(dir string, onConflict func(string, error)) (*Services, error) {
	socket, err := net.Listen("unix", filepath.Join(dir, socketFile))
	if err != nil {
		return nil, err
	}
	s := &Services{socket: socket, onConflict: onConflict}
	go func() {
		for {
			conn, err := socket.Accept()
			if err != nil {
				return
			}
			go s.follow(conn.(*net.UnixConn))
		}
	}()
	return s, nil
}

// follow records one process from start to exit.
func (s *Services) follow(conn *net.UnixConn) {
	defer conn.Close()
	messages := json.NewDecoder(conn)
	p := &Process{conn: conn}
	if messages.Decode(&p.hello) != nil {
		return
	}
	s.recordStart(p)
	if p.LockHolder != "" {
		s.onConflict(p.Service, fmt.Errorf("%s was started on %s while it ran on %s", p.Service, p.Node, p.LockHolder))
	}
	for {
		_, _ = conn.Write([]byte{1}) // if the process has died, the read fails too
		if messages.Decode(new(string)) != nil {
			break
		}
		s.recordStop(p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.recordExit()
}

// SetOrder sets the order of the services, as one list for each line of the configuration.
func (s *Services) SetOrder(lines ...[]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = lines
}

// AllowOrder adds lines that may come into force. An order is then checked only if all lines of a service agree on it.
func (s *Services) AllowOrder(lines ...[]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lines = append(s.lines, lines...)
}

// neighbours returns the services that come before and after one in all of its lines. The caller holds s.mu.
func (s *Services) neighbours(service string) (before, after []string) {
	found := false
	for _, line := range s.lines {
		i := slices.Index(line, service)
		if i < 0 {
			continue
		}
		if !found {
			before, after = slices.Clone(line[:i]), slices.Clone(line[i+1:])
			found = true
		}
		before = slices.DeleteFunc(before, func(other string) bool { return !slices.Contains(line[:i], other) })
		after = slices.DeleteFunc(after, func(other string) bool { return !slices.Contains(line[i+1:], other) })
	}
	return before, after
}

func (s *Services) recordStart(p *Process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.Started = time.Now()
	before, after := s.neighbours(p.Service)
	for _, name := range before {
		if !s.isRunning(name, p.Node) {
			s.complain("service %s was started on %s before %s ran there", p.Service, p.Node, name)
		}
	}
	for _, name := range after {
		if s.isRunning(name, p.Node) {
			s.complain("service %s was started on %s while %s, which comes after it, ran there", p.Service, p.Node, name)
		}
	}
	if s.isRunning(p.Service, p.Node) {
		s.complain("service %s runs twice on %s", p.Service, p.Node)
	}
	s.processes = append(s.processes, p)
}

// recordStop records that the process got SIGTERM.
func (s *Services) recordStop(p *Process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.signalled = time.Now()
	_, after := s.neighbours(p.Service)
	for _, name := range after {
		if s.isRunning(name, p.Node) {
			s.complain("service %s was stopped on %s before %s", p.Service, p.Node, name)
		}
	}
}

// isRunning reports whether the service runs on the node. The caller holds s.mu.
func (s *Services) isRunning(service, node string) bool {
	return slices.ContainsFunc(s.processes, func(p *Process) bool {
		return p.Service == service && p.Node == node && !p.hasExited()
	})
}

// hasExited reports whether the process is gone. It asks the socket, because follow may not have run since. The caller
// holds Services.mu.
func (p *Process) hasExited() bool {
	if p.Exited.IsZero() {
		raw, _ := p.conn.SyscallConn() // fails only without a connection
		_ = raw.Control(func(fd uintptr) {
			if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0); n > 0 {
				p.recordExit()
			}
		})
	}
	return !p.Exited.IsZero()
}

func (p *Process) recordExit() {
	if p.Exited.IsZero() {
		p.Exited = time.Now()
	}
}

func (s *Services) complain(format string, args ...any) {
	err := fmt.Errorf("%s: %s", time.Now().Format(campaign.TimeLayout), fmt.Sprintf(format, args...))
	s.disorder = errors.Join(s.disorder, err)
}

// CheckOrder returns an error for each start or stop that has ever been out of order.
func (s *Services) CheckOrder() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.disorder
}

// Since returns the processes that had not ended at t, in the order of their starts.
func (s *Services) Since(t time.Time) (list []Process) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.processes {
		if !p.hasExited() || p.Exited.After(t) {
			list = append(list, *p)
		}
	}
	return list
}

// Running returns the processes that run now, of the given services or else of all.
func (s *Services) Running(services ...string) []Process {
	return slices.DeleteFunc(s.Since(time.Now()), func(p Process) bool {
		return !p.Exited.IsZero() || len(services) > 0 && !slices.Contains(services, p.Service)
	})
}

// claims returns the claims on a service that had not ended at t.
func (s *Services) claims(service string, t time.Time) (list []claim) {
	for _, p := range s.Since(t) {
		if p.Service != service {
			continue
		}
		c := claim{p.Node, span.Since(p.Started)}
		if !p.Exited.IsZero() {
			c.To = p.Exited
		}
		list = append(list, c)
	}
	return list
}

func (p Process) String() string {
	text := fmt.Sprintf("%s on %s (process %d) from %s", p.Service, p.Node, p.PID, p.Started.Format(campaign.TimeLayout))
	if !p.Exited.IsZero() {
		text += " to " + p.Exited.Format(campaign.TimeLayout)
	}
	if !p.signalled.IsZero() {
		text += ", told to stop at " + p.signalled.Format(campaign.TimeLayout)
	}
	if p.LockHolder != "" {
		text += ", while " + p.LockHolder + " held the lock"
	}
	return text
}

// Log describes every process so far, one in each line.
func (s *Services) Log() string {
	var b strings.Builder
	for _, p := range s.Since(time.Time{}) {
		fmt.Fprintln(&b, p)
	}
	return b.String()
}
