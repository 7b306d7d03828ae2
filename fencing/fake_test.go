package fencing

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/process"
)

// call is one invocation of a fake agent.
type call struct {
	agent, action string
	words         map[string]string
	lines         []string
	at            time.Time
}

// String returns a short form for comparing sequences: fence_a off n1.
func (c call) String() string {
	return strings.TrimSpace(c.agent + " " + c.action + " " + c.words["nodename"])
}

// answer is a fake agent's response to a call.
type answer struct {
	exit int
	out  string
	hang bool          // until it is killed
	took time.Duration // before it answers
}

// fakeAgents is a Fencer with fake agents.
type fakeAgents struct {
	*Fencer
	t   testing.TB
	dir string

	// Do answers the calls of all agents; nil: the power method does.
	Do func(c call) answer
	// Describe returns an agent's metadata; nil: plainMetadata.
	Describe func(agent string) string
	// Online is Options.IsOnline; nil: no node is.
	Online func(node string) bool

	mu       sync.Mutex
	calls    []call
	visible  []string // arguments and environment of all programs, which ps can show
	running  int      // programs
	most     int      // peak of running
	off      map[string]bool
	results  chan protocol.FenceResult
	health   chan protocol.FenceHealth
	notified []string
	now      clock.Instant
}

const plainMetadata = `<?xml version="1.0" ?>
<resource-agent name="fence_a" shortdesc="fake">
<parameters>
	<parameter name="action" unique="0" required="1"><content type="string" default="reboot"/></parameter>
	<parameter name="ip" unique="0" required="1" obsoletes="ipaddr"><content type="string"/></parameter>
	<parameter name="ipaddr" unique="0" required="1" deprecated="1"><content type="string"/></parameter>
	<parameter name="password" unique="0" required="0"><content type="string"/></parameter>
	<parameter name="identity_file" unique="0" required="0"><content type="string"/></parameter>
	<parameter name="plug" unique="0" required="1" obsoletes="port"><content type="string"/></parameter>
	<parameter name="port" unique="0" required="1" deprecated="1"><content type="string"/></parameter>
</parameters>
<actions><action name="on" automatic="0"/><action name="off"/><action name="status"/><action name="monitor"/></actions>
</resource-agent>`

func newFakeAgents(t testing.TB) *fakeAgents {
	s := &fakeAgents{
		t: t, dir: t.TempDir(), off: map[string]bool{}, results: make(chan protocol.FenceResult, 100),
		health: make(chan protocol.FenceHealth, 1000), now: clock.Instant{Boot: time.Hour, Raw: time.Hour},
	}
	for _, name := range []string{"fence_a", "fence_b", "fence_c"} {
		if err := os.WriteFile(filepath.Join(s.dir, name), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s.restart()
	return s
}

// restart makes a new Fencer, as a restarted daemon does.
func (s *fakeAgents) restart() {
	t := s.t
	if s.Fencer != nil {
		s.Close()
	}
	s.Fencer = New(Options{
		StateDir: filepath.Join(s.dir, "state"),
		IsOnline: func(_ context.Context, node string) bool { return s.Online != nil && s.Online(node) },
		Node:     "n0", Runner: s, Dirs: []string{s.dir}, Now: func() clock.Instant { return s.now },
		Deliver: func(ev protocol.Event) {
			switch ev := ev.(type) {
			case protocol.FenceResult:
				s.results <- ev
			case protocol.FenceHealth:
				s.health <- ev
			default:
				t.Errorf("delivered %T", ev)
			}
		},
		Notify: func(node, text string, output diag.Output) {
			text += ": " + string(output)
			s.mu.Lock()
			defer s.mu.Unlock()
			s.notified = append(s.notified, node+": "+text)
		},
	})
	t.Cleanup(s.Close)
}

// Run implements the Fencer's Runner.
func (s *fakeAgents) Run(ctx context.Context, c process.Command) (process.Output, error) {
	if err := ctx.Err(); err != nil {
		return process.Output{}, context.Cause(ctx)
	}
	s.mu.Lock()
	s.visible = append(append(s.visible, c.Args...), c.Env...)
	s.mu.Unlock()
	k := call{agent: filepath.Base(c.Path), words: map[string]string{}, at: time.Now()}
	for line := range strings.Lines(c.Stdin) {
		line = strings.TrimSuffix(line, "\n")
		name, value, _ := strings.Cut(line, "=")
		k.words[name] = value
		k.lines = append(k.lines, line)
	}
	if k.action = k.words["action"]; k.action == "" && len(c.Args) == 0 {
		s.t.Error("called without an action")
	}
	if k.action == "metadata" || len(c.Args) > 0 {
		text := plainMetadata
		if s.Describe != nil {
			text = s.Describe(k.agent)
		}
		return process.Output{Stdout: text, All: text}, nil
	}
	s.mu.Lock()
	s.calls = append(s.calls, k)
	s.running++
	s.most = max(s.most, s.running)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running--
	}()
	a := s.power(k)
	if s.Do != nil {
		a = s.Do(k)
	}
	if a.hang {
		<-ctx.Done()
		return process.Output{}, context.Cause(ctx)
	}
	select {
	case <-ctx.Done():
		return process.Output{}, context.Cause(ctx)
	case <-time.After(a.took):
	}
	return process.Output{Exit: a.exit, All: a.out}, nil
}

// power simulates a working power switch.
func (s *fakeAgents) power(c call) answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := c.agent + " " + c.words["nodename"]
	switch c.action {
	case "off":
		s.off[key] = true
	case "on":
		s.off[key] = false
	case "status":
		if s.off[key] {
			return answer{exit: 2}
		}
	}
	return answer{}
}

// asked returns the calls of seen in their short form.
func (s *fakeAgents) asked() []string {
	var list []string
	for _, c := range s.seen() {
		list = append(list, c.String())
	}
	return list
}

// seen returns the calls so far, except those for metadata.
func (s *fakeAgents) seen() []call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.calls)
}

// notifications returns the messages passed to Options.Notify.
func (s *fakeAgents) notifications() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.notified)
}

// busy returns the number of running programs; busiest returns its peak.
func (s *fakeAgents) busy() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}

func (s *fakeAgents) busiest() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.most
}

func (s *fakeAgents) wantCalls(want ...string) {
	s.t.Helper()
	if got := s.asked(); !slices.Equal(got, want) {
		s.t.Errorf("called\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

// device returns a fence device that uses the agent fence_NAME.
func device(name string, level int, targets ...string) config.FenceDevice {
	return config.FenceDevice{
		Name: name, Agent: "fence_" + name, Targets: targets, Level: level, Action: "reboot",
		Timeout: 60 * time.Second, Retries: 2, MonitorInterval: 60 * time.Second,
	}
}

// fenceNode fences target and waits for the result, but not for the switch-on.
func (s *fakeAgents) fenceNode(target string, devices ...config.FenceDevice) protocol.FenceResult {
	s.t.Helper()
	s.Fence(protocol.Fence{ID: 7, Target: target, Devices: devices, Reason: "test"})
	r := <-s.results
	if r.ID != 7 {
		s.t.Errorf("result has ID %d, want 7", r.ID)
	}
	return r
}

// quiet lets background work finish, and checks that no second result came.
func (s *fakeAgents) quiet() {
	s.t.Helper()
	time.Sleep(10 * time.Minute)
	synctest.Wait()
	select {
	case r := <-s.results:
		s.t.Errorf("a second result: %+v", r)
	default:
	}
}

// bubble runs a test with new fake agents in a synctest bubble.
func bubble(t *testing.T, f func(t *testing.T, s *fakeAgents)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, newFakeAgents(t)) })
}

func wantResult(t *testing.T, r protocol.FenceResult, off bool, words ...string) {
	t.Helper()
	if r.Off != off {
		t.Errorf("off = %v: %s", r.Off, r.Reason)
	}
	for _, w := range words {
		if !strings.Contains(r.Reason+": "+string(r.Output), w) {
			t.Errorf("reason %q has no %q", r.Reason, w)
		}
	}
}
