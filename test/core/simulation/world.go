package simulation

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/internal/clock"
)

// Core is the part of cluster.Core the world needs. Tests of the rules
// substitute faulty ones.
type Core interface {
	Step(ev protocol.Event, now clock.Instant) []protocol.Effect
	Status() *api.Status
	Digest() string
	Voters() []string
}

// NewCore starts a core, as cluster.New does.
type NewCore func(opts protocol.Options, now clock.Instant) (Core, error)

// Options configure a World.
type Options struct {
	// Seed determines all random choices.
	Seed uint64
	// Noise adds drifting clocks, varying delays and agents that take their
	// time. Without it every duration is a fixed one, for scripts people read.
	Noise bool
	// Codec sends one message in this many through Encode and DecodeMessage and
	// copies the others field by field, which is faster. Zero means every one.
	Codec int
	// MaxWriteBurst is how many transactions a daemon may store without a pause; see checkWriteBurst. Zero means any number.
	MaxWriteBurst int
	// Ignore lists invariants that are not enforced.
	Ignore []string
	// Observer, if set, judges the run in place of the invariants.
	Observer Observer
	// New starts the cores; nil is cluster.New.
	New NewCore
	// Gossip gives the gossip also to cores that are no *cluster.Core. It comes in a Batch with their next event.
	Gossip bool
	// Trace, if set, receives a line for each event in the simulated world.
	Trace func(line string)
	// Notes, when set with Trace, receives the cores' notes; without it the notes
	// are kept for the log command of transcripts.
	Notes func(line string)
	// Effect, if set, receives each effect of a core before it is carried out.
	Effect func(node string, e protocol.Effect)
}

// ScriptWriteBurst is the MaxWriteBurst for the scripts of package cluster, which have few groups.
const ScriptWriteBurst = 100

// Violation describes a broken rule.
type Violation struct {
	Rule string        // I1 and so on, see rules.go
	At   time.Duration // true time
	Text string
}

// Error names the broken rule and the simulated time.
func (v *Violation) Error() string {
	return fmt.Sprintf("rule %s broken at %s: %s", v.Rule, formatTime(v.At), v.Text)
}

// World is a simulated cluster and everything around it. It is not safe for
// concurrent use; run one world per goroutine.
type World struct {
	observedAt time.Duration // see observeTime

	opts  Options
	now   time.Duration // true time since the world began
	seq   uint64
	queue eventQueue

	random       *rand.Rand // of network, disks and nodes
	agentRandom  *rand.Rand // of agents
	messageCount uint64     // messages sent, for Options.Codec

	file          config.Cluster // the newest file the operator wrote
	digest        func() string  // of the file; kept during a Run, since only commands change the file
	timing        auditedTiming
	retimed       bool // the timing in the file has been changed
	nodes         []*node
	byName        map[string]*node
	explicit      map[string]bool // options that the script has set explicitly
	snapshots     uint64          // applied entries between snapshots; 0: the default
	explicitNodes map[string]bool // groups with an explicit list of nodes
	net           network
	fences        fences
	identities    map[string]string // GROUP/RESOURCE: see identityOf
	databases     []*database
	volumes       []*volume
	watchesDisks  bool    // see watchDisks
	offline       []*node // nodes that stay off during SettleWithout
	ops           operators
	rules         rules
	keys          *key.Ring // of all nodes
	rotations     byte

	// atWrite is called just before and just after a transaction reaches the disk,
	// before the core is notified. It returns true if it has cut the node's power.
	atWrite func(*node) bool

	log       []string // notices since the last log command, while Trace is set
	violation *Violation
	steps     uint64
	activeAt  time.Duration // when a core last logged or stored something
}

// epoch is the wall time at which every world begins.
const epoch = 1_700_000_000_000

// NewWorld returns an empty world; commands fill it (Do).
func NewWorld(opts Options) *World {
	if opts.New == nil {
		opts.New = realCore
	}
	w := &World{
		opts:          opts,
		byName:        map[string]*node{},
		explicit:      map[string]bool{},
		explicitNodes: map[string]bool{},
		identities:    map[string]string{},
		keys:          key.NewRing(key.Keys{nodeKey(0)}),
		atWrite:       func(*node) bool { return false },
	}
	w.digest = w.file.Digest
	w.seed()
	w.rules.init(w)
	w.ops.init()
	if opts.Observer == nil {
		w.after(0, w.rules.watch)
	}
	w.after(0, w.gossipPeriodically)
	return w
}

func (w *World) seed() {
	w.random = rand.New(rand.NewPCG(w.opts.Seed, 1))
	w.agentRandom = rand.New(rand.NewPCG(w.opts.Seed, 2))
}

// Now is the true time since the world began.
func (w *World) Now() time.Duration { return w.now }

// recent reports whether at is less than d ago. A zero time means never.
func (w *World) recent(at, d time.Duration) bool { return at > 0 && w.now-at < d }

// Steps is how many events cores have been given.
func (w *World) Steps() uint64 { return w.steps }

// Violation is the first rule found broken, or nil.
func (w *World) Violation() *Violation { return w.violation }

// event is an entry in the queue. The common kinds carry their arguments in
// fields; the rest are functions.
type event struct {
	at         time.Duration
	seq        uint64
	kind       eventKind
	node       *node
	generation uint64
	msg        *protocol.Message
	op         *operation
	fn         func()
}

type eventKind uint8

const (
	evFunc     eventKind = iota // run fn
	evPacket                    // msg arrives at node
	evWake                      // the daemon asked to be woken
	evStored                    // the first transaction of the node's disk is done
	evBegin                     // an operation begins
	evEnd                       // an operation ends
	evAddress                   // check the lifetimes of the node's addresses
	evWatchdog                  // check the node's watchdog
	evNodeFunc                  // run fn once the node's machine is not suspended
)

func (w *World) push(after time.Duration, e event) {
	if after < 0 {
		after = 0
	}
	w.seq++
	e.at = w.now + after
	e.seq = w.seq
	w.queue.push(e)
}

// after runs a function later.
func (w *World) after(d time.Duration, fn func()) { w.push(d, event{fn: fn}) }

// Run advances the simulation by d, or until a rule is broken.
func (w *World) Run(d time.Duration) {
	defer w.recoverPanic()
	w.digest = sync.OnceValue(w.file.Digest)
	defer func() { w.digest = w.file.Digest }()
	end := w.now + d
	for w.violation == nil && len(w.queue) > 0 && w.queue[0].at <= end {
		w.observeTime(w.queue[0].at)
		e := w.queue.pop()
		w.now = e.at
		w.dispatch(&e)
	}
	if w.violation == nil {
		w.now = end
	}
}

// recoverPanic turns a panic of a core into a violation; call it with defer.
func (w *World) recoverPanic() {
	if r := recover(); r != nil {
		w.violate("panic", "%v\n%s", r, debug.Stack())
	}
}

func (w *World) dispatch(e *event) {
	n := e.node
	switch e.kind {
	case evFunc:
		e.fn()
	case evPacket:
		n.receivePacket(e)
	case evWake:
		n.handleWake(e)
	case evStored:
		n.completeWrite(e)
	case evBegin:
		if !n.postpone(e) {
			e.op.begin()
		}
	case evEnd:
		if !n.postpone(e) {
			e.op.finish()
		}
	case evAddress:
		if !n.postpone(e) {
			n.expireAddresses(e)
		}
	case evWatchdog:
		n.watchdogTick(e)
	case evNodeFunc:
		if !n.postpone(e) {
			e.fn()
		}
	}
}

func (w *World) violate(rule, format string, args ...any) {
	if w.violation == nil && w.isEnforced(rule) {
		w.violation = &Violation{Rule: rule, At: w.now, Text: fmt.Sprintf(format, args...)}
	}
}

func (w *World) tracef(format string, args ...any) {
	if w.opts.Trace != nil {
		w.opts.Trace(fmt.Sprintf(format, args...))
	}
}

// between draws a duration; without noise it is the lower bound.
func (w *World) between(lo, hi time.Duration) time.Duration {
	if !w.opts.Noise || hi <= lo {
		return lo
	}
	return lo + time.Duration(w.random.Int64N(int64(hi-lo)))
}

// voters are the voting nodes of the operator's newest file.
func (w *World) voters() []*node { return w.votersIn(&w.file) }

// votersInForce are the voting nodes of the configuration in force.
func (w *World) votersInForce() []*node { return w.votersIn(w.configInForce()) }

func (w *World) votersIn(file *config.Cluster) []*node {
	var v []*node
	for _, n := range w.nodes {
		if c, ok := file.Node(n.name); ok && c.Votes > 0 {
			v = append(v, n)
		}
	}
	return v
}

func (w *World) find(name string) (*node, error) {
	if n := w.byName[name]; n != nil {
		return n, nil
	}
	names := make([]string, 0, len(w.nodes))
	for _, n := range w.nodes {
		names = append(names, n.name)
	}
	slices.Sort(names)
	return nil, fmt.Errorf("no node %q, there are %s", name, strings.Join(names, ", "))
}

// formatTime formats a true time: 1h2m3.456s.
func formatTime(d time.Duration) string { return d.Round(time.Millisecond).String() }

// eventQueue is a binary heap of events, earliest first; events of one moment keep
// the order in which they were made.
type eventQueue []event

func (h *eventQueue) push(e event) {
	q := append(*h, e)
	i := len(q) - 1
	for i > 0 {
		p := (i - 1) / 2
		if q[p].before(&e) {
			break
		}
		q[i] = q[p]
		i = p
	}
	q[i] = e
	*h = q
}

func (h *eventQueue) pop() event {
	q := *h
	top := q[0]
	last := len(q) - 1
	e := q[last]
	q[last] = event{}
	q = q[:last]
	i := 0
	for {
		c := 2*i + 1
		if c >= last {
			break
		}
		if c+1 < last && q[c+1].before(&q[c]) {
			c++
		}
		if e.before(&q[c]) {
			break
		}
		q[i] = q[c]
		i = c
	}
	if last > 0 {
		q[i] = e
	}
	*h = q
	return top
}

func (e *event) before(o *event) bool {
	return e.at < o.at || e.at == o.at && e.seq < o.seq
}

// trueFor returns how long a polled condition has been true. since holds its
// start.
func (w *World) trueFor(since *time.Duration, condition bool) time.Duration {
	if !condition {
		*since = 0
		return 0
	}
	if *since == 0 {
		*since = w.now
	}
	return w.now - *since
}
