package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"haven/agents/standard"
	"haven/cluster"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/control"
	"haven/control/server"
	"haven/internal/clock"
	"haven/internal/clock/sysclock"
	"haven/membership/store"
	"haven/resources"
)

// TemporaryError is a startup error that may be temporary, so the daemon retries.
type TemporaryError struct {
	what  string // what the daemon waits for
	cause error
}

func (e TemporaryError) Error() string { return fmt.Sprintf("%s: %v", e.what, e.cause) }

// Retry calls try until it returns anything but a TemporaryError. Exiting would only cause a restart
// loop in which haven status could not show the reason.
func (s *Settings) Retry(log *slog.Logger, try func() error) error {
	var errorServer *server.ErrorServer
	logged := ""
	for {
		err := try()
		if !errors.As(err, new(TemporaryError)) {
			if errorServer != nil {
				_ = errorServer.Close()
			}
			return err
		}

		reason := control.Error{Code: api.CodeUnavailable, Text: "havend " + err.Error()}
		if reason.Text != logged {
			logged = reason.Text
			log.Error(logged)
			// Report readiness, since startup can get no further.
			Send(sd.SdNotifyReady + "\nSTATUS=" + strings.ReplaceAll(logged, "\n", " "))
		}
		Send(sd.SdNotifyWatchdog)
		if errorServer != nil {
			errorServer.Set(reason)
		} else {
			errorServer, err = server.ServeError(s.socket, reason)
			if err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
	}
}

// initCore opens the store and makes the core. After an error the store is closed.
func (d *daemon) initCore(lease clock.Instant) error {
	s := d.settings
	var file *Files
	var err error
	if !store.Exists(s.stateDir) { // a machine that cannot become a node gets no store
		file, err = s.load()
		if err != nil {
			return err
		}
	}

	stored, delay, err := d.openStore()
	switch {
	case errors.Is(err, store.ErrInUse):
		return err
	case errors.Is(err, store.ErrDamaged):
		err = fmt.Errorf("%w; if another node has the cluster's log, move that file away: this node then fetches it", err)
		return TemporaryError{what: "waits for its store", cause: err}
	case err != nil:
		return TemporaryError{what: "waits for its disk, and cannot join the cluster until it works", cause: err}
	}

	d.loopStats.started = sysclock.Now().Boot
	d.start = startID(d.loopStats.started)
	state, err := s.resume(file, protocol.Options{
		Boot: d.boot, Start: d.start, Stored: stored, NodeLease: lease, WatchdogOpen: d.guard.Inherited(), StoreDelay: int64(delay),
		AwaitHardware: true, LastAlive: d.lastAlive(), Roles: resources.KeptRoles(s.runDir, d.boot),
	})
	if err == nil {
		err = s.checkKeyKind(state)
	}
	if err != nil {
		_ = d.store.Close()
		return err
	}

	s.KnownNode = state.node
	d.core = state.core
	d.startConfig = state.core.Config()
	d.fromStore = state.file == nil
	d.self = &identity{
		node:     state.node,
		registry: s.ConfigSource().Registry(state.node, state.isWitness()),
		keys:     state.keys,
		witness:  state.isWitness(),
	}
	if state.file != nil {
		logWarnings(d.log, state.file.Warnings)
	}
	return nil
}

// State is what a daemon starts with.
type State struct {
	node string
	core *cluster.Core
	keys *key.Ring
	file *Files // nil: it was not needed
}

// isWitness reports whether the node is a witness.
func (b State) isWitness() bool {
	return (&config.Cluster{Nodes: b.core.Members()}).IsWitness(b.node)
}

// resume makes the core from the store in o or, if that has no cluster, from the file. file may be nil.
func (s *Settings) resume(file *Files, o protocol.Options) (State, error) {
	o.Random = func(n int) []byte {
		b := make([]byte, n)
		_, _ = rand.Read(b) // never fails
		return b
	}
	id := o.Stored.Identity
	if id.Lineage != "" {
		o.Node = id.Node
		previous := s.readPredecessor(o.Boot, id.Node)
		keys, err := s.startKeys(previous)
		if err != nil {
			return State{}, err
		}
		o.Sealer = keys
		core, err := cluster.New(o, sysclock.Now())
		if err == nil {
			return s.verifyIdentity(State{node: id.Node, core: core, keys: keys}, previous)
		}
		if !errors.Is(err, cluster.ErrNeedsFile) {
			return State{}, err
		}
	}

	var err error
	if file == nil {
		file, err = s.loadWithoutLog(id.Node)
		if err != nil {
			return State{}, err
		}
	}
	if id.Lineage != "" && id.Node != file.Node {
		return State{}, PermanentError{Err: s.wrongNodeError(id.Node, "this node is "+file.Node)}
	}

	o.Node = file.Node
	o.Config = file.Loaded.Cluster
	o.Digest = file.Loaded.Digest
	o.Source = file.Loaded.Source.Text
	keys := key.NewRing(file.keys)
	o.Sealer = keys
	core, err := cluster.New(o, sysclock.Now())
	return State{node: o.Node, core: core, keys: keys, file: file}, err
}

// loadWithoutLog reads the files of a node whose store has no log, but may have its name. The host name may differ,
// by mistake. Either name then counts only if the machine has an address of that node.
func (s *Settings) loadWithoutLog(node string) (*Files, error) {
	file, err := s.load()
	hostNameDiffers := node != "" && s.MismatchedHostName(node) != ""
	if err == nil && hostNameDiffers && !hasAddressOf(file.Node, file.Loaded.Cluster.Nodes) {
		err = TemporaryError{"waits, because its host name may be wrong",
			s.wrongNodeError(node, "this machine is called "+file.Node+", and has no address of "+file.Node)}
	}
	if err == nil || node == "" {
		return file, err
	}

	named := *s
	named.KnownNode = node
	file, namedErr := named.load()
	if namedErr == nil && hasAddressOf(node, file.Loaded.Cluster.Nodes) {
		return file, nil
	}
	return nil, err
}

// verifyIdentity verifies that the store belongs to this machine. A host name can get lost, and addresses can
// come up late. So the store is taken for a copy of another node's only if nothing matches.
func (s *Settings) verifyIdentity(state State, previous *predecessor) (State, error) {
	if s.node != "" && !standard.Names(s.node, state.node) {
		return state, PermanentError{Err: s.wrongNodeError(state.node, "--node says "+s.node)}
	}
	if host := s.MismatchedHostName(state.node); host != "" && previous == nil && !hasAddressOf(state.node, state.core.Members()) {
		return state, TemporaryError{"waits, because its store may be another machine's",
			s.wrongNodeError(state.node, "this machine is called "+host+", and has none of that node's addresses")}
	}
	return state, nil
}

func (s *Settings) wrongNodeError(node, mismatch string) error {
	return fmt.Errorf("the store in %s belongs to node %s, but %s: if this is %[2]s, give it its name back; otherwise empty that directory",
		s.stateDir, node, mismatch)
}

// DryRun returns what would keep a daemon with these settings from taking over from the
// running one. It changes nothing.
func (s *Settings) DryRun() error {
	boot, err := sysclock.BootID()
	if err != nil {
		return err
	}
	stored, err := store.Peek(s.stateDir, s.runDir)
	if err != nil {
		return err
	}
	state, err := s.resume(nil, protocol.Options{Boot: boot, Stored: stored})
	if err != nil {
		return fmt.Errorf("a new daemon would not start: %w", err)
	}

	// After a clean shutdown the next daemon takes the key file, if that is usable.
	next, err := s.readKeys()
	usable := err == nil
	if usable && next.IsWitness() && !state.isWitness() {
		return fmt.Errorf("a new daemon would not start: %w", s.WitnessKeyError())
	}
	if usable && !key.Compatible(state.keys.Keys().IDs(), next.IDs()) {
		return fmt.Errorf("a new daemon would be cut off from the other nodes: %s and the running daemon do not accept each other's key; %s",
			s.keyFile(), "put the previous file back, or write new ones everywhere with haven key rotate")
	}
	return nil
}
