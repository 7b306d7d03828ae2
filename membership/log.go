package membership

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"time"
)

// asyncLog writes log lines from a goroutine of its own: memberlist logs with
// its node lock held, and a slow log would then delay the heartbeats.
type asyncLog struct {
	logger *slog.Logger
	lines  chan asyncLine
}

type asyncLine struct {
	level slog.Level
	text  string
	attrs []slog.Attr
}

func newAsyncLog(logger *slog.Logger) *asyncLog {
	return &asyncLog{logger: logger, lines: make(chan asyncLine, 256)}
}

// log never blocks. It drops the line if 256 are queued.
func (a *asyncLog) log(level slog.Level, text string, attrs ...slog.Attr) {
	if !a.logger.Enabled(context.Background(), level) {
		return
	}
	select {
	case a.lines <- asyncLine{level, text, attrs}:
	default:
	}
}

// run writes lines until the context ends, then drains the queue.
func (a *asyncLog) run(ctx context.Context) {
	for {
		select {
		case l := <-a.lines:
			a.logger.LogAttrs(ctx, l.level, l.text, l.attrs...)
		case <-ctx.Done():
			for {
				select {
				case l := <-a.lines:
					a.logger.LogAttrs(ctx, l.level, l.text, l.attrs...)
				default:
					return
				}
			}
		}
	}
}

// Write logs one line from memberlist, for debugging only. memberlist warns of every lost ping and of every restart,
// while the core reports what lasts.
func (a *asyncLog) Write(line []byte) (int, error) {
	a.log(slog.LevelDebug, strings.TrimSpace(string(line)), slog.String("from", "memberlist"))
	return len(line), nil
}

// rejectionLog logs rejected senders, once a minute for each address and reason.
type rejectionLog struct {
	asyncLog *asyncLog

	mu    sync.Mutex
	last  map[rejection]time.Time
	swept time.Time // when expired entries were last removed
}

type rejection struct {
	address netip.Addr
	reason  string
}

const (
	rejectionLogInterval = time.Minute
	maxRejections        = 1024 // addresses can be forged: no more than this many are remembered
	// sweepInterval keeps a flood from forged addresses from costing a search of all remembered rejections for each
	// packet.
	sweepInterval = time.Second
)

const (
	reasonKey       = "key"
	reasonUnproved  = "unproved"
	reasonCluster   = "cluster"
	reasonNewer     = "newer"
	reasonForeign   = "foreign"
	reasonTransfer  = "transfer"
	reasonUnknown   = "unknown node"
	reasonConflict  = "conflict"
	reasonSelf      = "self"
	reasonOtherName = "other name"
	reasonCabling   = "cabling"
)

// allow reports whether the rate limit allows a line now.
func (r *rejectionLog) allow(address netip.Addr, reason string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	key := rejection{address, reason}
	now := time.Now()
	if t, ok := r.last[key]; ok && now.Sub(t) < rejectionLogInterval {
		return false
	}
	if now.Sub(r.swept) >= sweepInterval {
		r.swept = now
		maps.DeleteFunc(r.last, func(_ rejection, t time.Time) bool { return now.Sub(t) >= rejectionLogInterval })
	}
	if len(r.last) >= maxRejections {
		return false
	}
	if r.last == nil {
		r.last = make(map[rejection]time.Time)
	}
	r.last[key] = now
	return true
}

func (r *rejectionLog) report(address netip.Addr, reason string, level slog.Level, format string, args ...any) {
	if r.allow(address, reason) {
		r.asyncLog.log(level, fmt.Sprintf(format, args...), slog.String("address", address.String()))
	}
}

func (r *rejectionLog) wrongKey(address netip.Addr) {
	r.report(address, reasonKey, slog.LevelError,
		"rejected node at %s, which uses a different key: compare /etc/haven/key on both nodes", address)
}

// invalidProof reports a frame without a valid proof. A frame that has a proof was made for another name of this node,
// for example the name that this node had before it left and joined again.
func (r *rejectionLog) invalidProof(address netip.Addr, name string, hasProof bool) {
	if hasProof {
		r.report(address, reasonOtherName, slog.LevelInfo,
			"dropped a packet from %s (node %s) that is addressed to a different node name: compare [nodes] on both nodes", address, name)
		return
	}
	r.report(address, reasonUnproved, slog.LevelError,
		"rejected a packet from %s (node %s) that is not authenticated with the node key: that node has only a witness key, or a witness is impersonating it",
		address, name)
}

func (r *rejectionLog) wrongCluster(address netip.Addr, theirs, ours string) {
	r.report(address, reasonCluster, slog.LevelError,
		"rejected node at %s, which belongs to another cluster (%q, not %q): compare /etc/haven/haven.toml and /etc/haven/key on both nodes",
		address, theirs, ours)
}

func (r *rejectionLog) unknownNode(address netip.Addr, name string) {
	r.report(address, reasonUnknown, slog.LevelWarn,
		"rejected node %q at %s, which is not in this node's [nodes]: it was removed or renamed, or has not been added yet", name, address)
}
