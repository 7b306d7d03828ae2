package resources

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/internal/process"
	"haven/problem"
	"haven/resources/verdict"
)

// Without a free descriptor or process, an agent's answer says nothing about its resource: a status
// script that cannot fork looks like one that says "stopped". No agent can be trusted to notice, so the
// Manager tests the node itself after every answer but "running".

const (
	// shortageInterval is the interval between retries of an operation without a result, and between
	// tests of the node during a shortage.
	shortageInterval = time.Second
	// idleShortageInterval is the interval between tests otherwise. It can be long, because each operation tests the node too.
	idleShortageInterval = 10 * time.Second
	// recoveryThreshold is how many tests in a row must pass before a shortage is over.
	recoveryThreshold = 3
	// maxShortageRetries limits the retries of an operation whose shortage does not affect the whole node, such as a
	// full disk of its service. After that the resource has failed.
	maxShortageRetries = 5
	// descriptorTestTTL is how long operations on addresses reuse a passed test of the descriptors.
	descriptorTestTTL = 10 * time.Millisecond
)

// shortages is what the Manager knows of the node's shortage.
type shortages struct {
	spare atomic.Pointer[time.Time] // when there were last descriptors to spare
	began chan struct{}             // wakes WatchShortages

	mu       sync.Mutex
	reported problem.Problem // zero without a shortage
	passed   int             // tests since the last one that failed
	tries    map[string]int  // see maxShortageRetries; by action and resource
}

// WatchShortages tests the node until the context ends, and reports a shortage when it begins or is
// over. A node on which nothing runs would otherwise find out only at a failover.
func (m *Manager) WatchShortages(ctx context.Context) {
	inShortage := false
	for {
		interval := idleShortageInterval
		if inShortage {
			interval = shortageInterval
		}
		select {
		case <-time.After(process.UntilTick(interval)):
		case <-m.shortages.began: // groups avoid this node until the shortage is over, so its end must be noticed soon
			inShortage = true
			continue
		case <-ctx.Done():
			return
		}

		err := process.CheckDescriptors()
		if err == nil && (inShortage || process.IsNearForkLimit()) { // a trial would cost an idle node CPU time
			err = process.CheckFork()
		}
		inShortage = m.recordShortageTest(cmp.Or(err, process.CheckDiskSpace(m.options.Dir)))
	}
}

// recordShortageTest records a test of the node, and reports whether there is a shortage.
func (m *Manager) recordShortageTest(err error) bool {
	s := &m.shortages
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.reported
	s.passed++
	if err != nil {
		current = m.shortageProblem(err)
		s.passed = 0
	} else if s.passed >= recoveryThreshold {
		current = problem.Problem{}
	}

	short := current.Code != ""
	if current == s.reported {
		return short
	}
	s.reported = current
	m.options.Deliver(protocol.ShortageChanged{Short: short})
	if short {
		wakeUp(s.began)
		m.options.Log.Error(current.Headline+": operations that cannot start will be retried", "fix", current.Fix)
		m.options.ReportShortage(current)
	} else {
		m.options.Log.Info("system resources are available again")
		m.options.ReportShortage()
	}
	return short
}

func (m *Manager) shortageProblem(err error) problem.Problem {
	part, text, fix := m.describeShortage(err)
	return problem.Problem{
		Code:     api.ProblemShortage,
		Part:     part,
		Level:    problem.Warn,
		Headline: "node " + m.options.Node + " " + text,
		Impact:   "it may be unable to start, stop and monitor resources",
		Fix:      "on " + m.options.Node + ": " + fix,
	}
}

// describeShortage returns what is short, a text that follows the node's name, and what to do on that node.
func (m *Manager) describeShortage(err error) (part, text, fix string) {
	switch {
	case errors.Is(err, unix.EMFILE):
		var limit unix.Rlimit
		_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // never fails
		more := limit.Max
		if limit.Cur >= more {
			more *= 2
		}
		return "descriptors", fmt.Sprintf("has run out of file descriptors in havend (limit %d)", limit.Cur),
			fmt.Sprintf("prlimit --pid %d --nofile=%d", os.Getpid(), more)
	case errors.Is(err, unix.ENFILE):
		return "descriptors", "has run out of file descriptors", "sysctl -w fs.file-max=9223372036854775807"
	case errors.Is(err, unix.ENOSPC):
		return "space", "has no space left in " + m.options.Dir,
			"free up space on that file system; df " + m.options.Dir + " identifies it, and du -x shows what is large"
	case errors.Is(err, unix.ENOMEM):
		return "memory", "is out of memory", "stop the process that uses the most memory: the last line of ps -eo pid,rss,comm --sort=rss"
	}
	return "processes", "cannot start another process",
		"stop the program that creates too many processes (ps -eLf), or raise the limit: kernel.pid_max, or pids.max of havend's control group"
}

// checkShortage returns an error if a shortage makes it pointless to call the agent.
func (m *Manager) checkShortage(op protocol.Operation) error {
	err := m.spareDescriptors(op)
	if err != nil {
		m.recordShortageTest(err)
	}
	return err
}

// spareDescriptors tests the node for an operation. Addresses come by the thousand, and their agent
// reports a shortage by itself, so they share a test that has just passed.
func (m *Manager) spareDescriptors(op protocol.Operation) error {
	if at := m.shortages.spare.Load(); at != nil && op.Resource.Address && time.Since(*at) < descriptorTestTTL {
		return nil
	}
	err := process.CheckDescriptors()
	if err == nil {
		m.shortages.spare.Store(new(time.Now()))
	}
	return err
}

// observeShortage adds to the facts a shortage that the agent, one of its programs or the node has met.
func (m *Manager) observeShortage(s *scope, f *verdict.Facts) {
	var own, node error
	if !f.RulesOutShortage() {
		own = s.noteShortage(f.Report.Shortage)
		node = m.testNode(f.Op, s, own)
	}
	tries := m.shortages.count(f.Op, node == nil && own != nil)
	if node != nil {
		m.recordShortageTest(node)
	}
	f.Shortage = cmp.Or(own, node)
	if f.Shortage == nil {
		return
	}

	f.ShortagePersists = tries > maxShortageRetries
	f.NothingDone = f.Op.Action == api.Start && !s.started() && m.onlyRunsPrograms(f.Op)
	if f.Outcome() == api.Late {
		_ = process.Pause(m.base, shortageInterval) // the core would start again at once
	}
}

// testNode returns the shortage of the whole node after an operation. own is the operation's shortage, or nil.
func (m *Manager) testNode(op protocol.Operation, s *scope, own error) error {
	err := m.spareDescriptors(op)
	if err == nil && (own != nil || s.started()) {
		err = process.CheckFork()
	}
	if err == nil && errors.Is(own, unix.ENOSPC) {
		err = process.CheckDiskSpace(m.options.Dir)
	}
	return err
}

// count records whether an operation has hit a shortage of its own, and returns how often in a row it has.
func (s *shortages) count(op protocol.Operation, own bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := string(op.Action) + " " + operationKey(op)
	if own {
		s.tries[key]++
	} else {
		delete(s.tries, key)
	}
	return s.tries[key]
}

// onlyRunsPrograms reports whether the resource's agent acts only by running programs.
func (m *Manager) onlyRunsPrograms(op protocol.Operation) bool {
	found, err := m.options.Registry.Find(op.Resource.Agent)
	return err == nil && isExternal(found)
}

// shortageScope is a scope that remembers a shortage, even if the agent ignores the error.
type shortageScope struct{ *scope }

func (s shortageScope) Run(ctx context.Context, c process.Command) (process.Output, error) {
	out, err := s.scope.Run(ctx, c)
	_ = s.noteShortage(err)
	return out, err
}

func (s shortageScope) Spawn(ctx context.Context, c process.Command) (int, error) {
	pid, err := s.scope.Spawn(ctx, c)
	_ = s.noteShortage(err)
	return pid, err
}

// noteShortage remembers err if it is a shortage, and returns the first shortage, or nil.
func (s *scope) noteShortage(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shortage == nil && process.IsShortage(err) {
		s.shortage = err
	}
	return s.shortage
}
