package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"haven/cluster/protocol"
	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/eventloop"
	"haven/cmd/havend/internal/reporting"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/key"
	"haven/fencing/watchdog"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/membership/published"
	"haven/membership/store"
	"haven/resources"
	"haven/resources/censor"
)

// node says who this daemon is, and has the ways to and from the event loop. It holds no part of the daemon, and does
// not change after openNode.
type node struct {
	name        string
	witness     bool
	boot        string // the kernel's boot ID
	settings    *startup.Settings
	startConfig *config.Cluster // the configuration that the parts start with
	keys        *key.Ring       // the keys in use
	log         *slog.Logger
	censor      *censor.Censor

	inbox     *eventloop.Inbox
	requests  *eventloop.Requests
	published *published.State
	feed      *eventloop.Feed
	problems  *reporting.Problems
	fail      context.CancelCauseFunc // ends the loop with a fatal error; it does not block
}

// unit returns the systemd unit of an instance of havend@.service. See api.Status.Unit.
func (n *node) unit() string { return n.settings.Instance.TemplateUnit() }

// programs returns a runner whose programs the next daemon of this boot can find. purpose labels them in messages.
func (n *node) programs(purpose string) resources.Programs {
	return resources.Programs{Dir: n.settings.RunDir, Boot: n.boot, Purpose: purpose}
}

// deliver passes an event to the core, without the secrets that a program may have printed.
func (n *node) deliver(ev protocol.Event) { n.inbox.Put(n.censor.CleanEvent(ev)) }

// openedNode is what openNode has opened or restored.
type openedNode struct {
	state startup.State
	loop  *eventloop.Loop
	store *store.Store
	guard *watchdog.Guard // it has been started
	lease clock.Instant   // the previous daemon's; zero if there was none in this boot
}

// snapshot returns the state before the loop's first step.
func (o *openedNode) snapshot() *eventloop.Snapshot {
	return &eventloop.Snapshot{Status: o.state.Status, History: o.state.History, Time: time.Now()}
}

// openNode starts the watchdog's guard, opens the store and restores the core. It waits for as long as an error may be
// temporary.
func openNode(s *startup.Settings, log *slog.Logger, fail context.CancelCauseFunc) (*node, *openedNode, error) {
	if err := s.CheckRemoved(); err != nil {
		return nil, nil, err
	}
	boot, err := sysclock.BootID()
	if err != nil {
		return nil, nil, err
	}
	if err := os.MkdirAll(s.RunDir, 0o755); err != nil {
		return nil, nil, fmt.Errorf("create the run directory: %w", err)
	}
	n := &node{boot: boot, settings: s, censor: new(censor.Censor), inbox: eventloop.NewInbox(), fail: fail}
	n.log = slog.New(n.censor.Wrap(log.Handler()))

	opened := &openedNode{guard: newGuard(n), lease: store.ReadLease(leaseFile(s), boot)}
	opened.guard.Start() // before the store, which may hang
	if err := s.Retry(n.log, func() error { return opened.restore(s, boot, n.log) }); err != nil {
		return nil, nil, err
	}

	state := &opened.state
	s.KnownNode = state.Node
	if state.File != nil {
		configurator.LogWarnings(n.log, state.File.Warnings)
	}
	opened.loop = eventloop.New(state.Initial, eventloop.Options{Inbox: n.inbox, Now: sysclock.Now, Log: n.log})
	n.name = state.Node
	n.witness = state.IsWitness()
	n.startConfig = new(state.Config) // a pointer into state would keep the initial status and history in memory
	n.keys = state.Keys
	n.requests = opened.loop.Requests()
	n.published = opened.loop.Published()
	n.feed = opened.loop.Feed()
	n.problems = reporting.NewProblems(n.name, n.censor, n.inbox.Put)
	return n, opened, nil
}

func newGuard(n *node) *watchdog.Guard {
	return watchdog.NewGuard(watchdog.GuardOptions{
		Mark:     filepath.Join(n.settings.RunDir, "watchdog"),
		Boot:     n.boot,
		Deliver:  n.inbox.Put,
		Now:      sysclock.Now,
		Log:      n.log,
		Programs: resources.Programs{Purpose: "watchdog"},
		// The guard asks only after an Arm effect, so the loop exists by then.
		Enabled: func() bool { return n.published.Active().Config.Watchdog.Enabled() },
	})
}

// restore opens the store and makes the core. After an error the store is closed.
func (o *openedNode) restore(s *startup.Settings, boot string, log *slog.Logger) error {
	var file *startup.Files
	var err error
	if !store.Exists(s.StateDir) { // a machine that cannot become a node gets no store
		file, err = s.LoadFirst()
		if err != nil {
			return err
		}
	}
	opened, err := openStore(s, boot, log)
	if err != nil {
		return explainStoreError(err)
	}

	state, err := s.Resume(file, protocol.Options{
		Boot:          boot,
		RunID:         startID(sysclock.Now().Boot),
		Stored:        opened.stored,
		NodeLease:     o.lease,
		WatchdogOpen:  o.guard.Inherited(),
		StoreDelay:    int64(opened.commitDelay),
		AwaitHardware: true,
		LastAlive:     lastAlive(s),
		Roles:         resources.LoadRoles(s.RunDir, boot),
		Holdings:      resources.LoadHoldings(s.RunDir, boot),
	})
	if err == nil {
		err = s.CheckKeyKind(state)
	}
	if err != nil {
		_ = opened.store.Close()
		return err
	}
	o.state = state
	o.store = opened.store
	return nil
}

// explainStoreError says what the daemon waits for after an error of openStore.
func explainStoreError(err error) error {
	switch {
	case errors.Is(err, store.ErrInUse):
		return err
	case errors.Is(err, store.ErrOlderFormat), errors.Is(err, store.ErrNewerFormat):
		return startup.TemporaryError{What: "cannot use its state directory", Cause: err}
	case errors.Is(err, store.ErrDamaged):
		err = fmt.Errorf("%w; if another node has the cluster state, move that file aside, and this node will fetch it again", err)
		return startup.TemporaryError{What: "is waiting for its state directory", Cause: err}
	}
	return startup.TemporaryError{What: "is waiting for its disk, and cannot join the cluster until it works", Cause: err}
}

func leaseFile(s *startup.Settings) string { return filepath.Join(s.RunDir, "lease") }

func historyFile(s *startup.Settings) string { return filepath.Join(s.StateDir, "history") }

// lastAlive returns when the previous daemon was last known to run, in Unix milliseconds, or 0. server.Journal.Persist
// keeps the modification time of the history file current.
func lastAlive(s *startup.Settings) int64 {
	info, err := os.Stat(historyFile(s))
	if err != nil {
		return 0
	}
	return info.ModTime().UnixMilli()
}

// startID is unique to this start of the daemon, and later starts of the same
// boot compare greater.
func startID(boot time.Duration) string {
	s := strconv.FormatInt(int64(boot), 16)
	return strings.Repeat("0", 16-len(s)) + s
}
