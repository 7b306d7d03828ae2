package director

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	"haven/config"
)

// hookTimeout is how long one hook may run, and maxQueuedHooks how many may wait.
const (
	hookTimeout    = 30 * time.Second
	maxQueuedHooks = 1000
)

// hooks runs programs one after the other, so that an "up" never overtakes the
// "down" before it.
type hooks struct {
	start func(ctx context.Context, argv []string) error
	log   *slog.Logger
	queue chan []string
	ctx   context.Context
	stop  context.CancelFunc
}

func newHooks(run func(context.Context, []string) error, log *slog.Logger) *hooks {
	h := &hooks{start: run, log: log, queue: make(chan []string, maxQueuedHooks)}
	h.ctx, h.stop = context.WithCancel(context.Background())
	go h.work()
	return h
}

func (h *hooks) close() { h.stop() }

func (h *hooks) work() {
	for {
		select {
		case <-h.ctx.Done():
			return
		case argv := <-h.queue:
			ctx, cancel := context.WithTimeout(h.ctx, hookTimeout)
			if err := h.start(ctx, argv); err != nil && h.ctx.Err() == nil {
				h.log.Warn("a director's hook failed", "command", strings.Join(argv, " "), "error", err)
			}
			cancel()
		}
	}
}

// enqueue puts a program into the queue.
func (h *hooks) enqueue(argv []string) {
	if h.start == nil || len(argv) == 0 {
		return
	}
	select {
	case h.queue <- argv:
	default:
		h.log.Error("director hook queue is full: skipping a hook", "command", strings.Join(argv, " "))
	}
}

// handleEvent runs the director's hook for an event, if such a hook is configured.
func (h *hooks) handleEvent(d config.Director, e Event) {
	if e.adopted {
		return // nothing has changed for the server, and whoever added the server has run the hook
	}
	all := d.Hooks
	var argv []string
	switch e.Kind {
	case EventServerUp:
		argv = all.ServerUp
	case EventServerDown:
		argv = all.ServerDown
	case EventQuorumUp:
		argv = all.QuorumUp
	case EventQuorumDown:
		argv = all.QuorumDown
	}
	if len(argv) > 0 {
		argv = append(slices.Clone(argv), e.Director, e.Virtual.String())
		if e.Server.IsValid() {
			argv = append(argv, e.Server.String())
		}
		h.enqueue(argv)
	}

	// ldirectord's fallbackcommand also runs if there is no fallback server.
	start := EventFallbackIn
	stop := EventFallbackOut
	if d.Fallback == nil {
		start = EventQuorumDown
		stop = EventQuorumUp
	}
	var verb string
	switch e.Kind {
	case start:
		verb = "start"
	case stop:
		verb = "stop"
	}
	if len(all.Fallback) > 0 && verb != "" {
		h.enqueue(slices.Concat(all.Fallback, []string{verb}, ldirectordName(e.Virtual)))
	}
}

// ldirectordName formats a service as ldirectord passes it to a program: address:port
// and the protocol, or the mark and "fwm".
func ldirectordName(v config.Virtual) []string {
	if v.Mark != 0 {
		return []string{strings.Fields(v.String())[1], "fwm"}
	}
	return []string{v.Address.String(), v.Protocol}
}
