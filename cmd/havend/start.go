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

// waitError is a startup error that may be temporary, so the daemon retries.
type waitError struct {
	what  string // what the daemon waits for
	cause error
}

func (e waitError) Error() string { return fmt.Sprintf("%s: %v", e.what, e.cause) }

// await calls try until it returns anything but a waitError. Exiting would only cause a restart
// loop in which haven status could not show the reason.
func (s *settings) await(log *slog.Logger, try func() error) error {
	var refusal *server.ErrorServer
	logged := ""
	for {
		err := try()
		if !errors.As(err, new(waitError)) {
			if refusal != nil {
				_ = refusal.Close()
			}
			return err
		}

		why := control.Error{Code: api.CodeUnavailable, Text: "havend " + err.Error()}
		if why.Text != logged {
			logged = why.Text
			log.Error(logged)
			// Report readiness, since startup can get no further.
			notify(sd.SdNotifyReady + "\nSTATUS=" + strings.ReplaceAll(logged, "\n", " "))
		}
		notify(sd.SdNotifyWatchdog)
		if refusal != nil {
			refusal.Set(why)
		} else {
			refusal, err = server.ServeError(s.socket, why)
			if err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
	}
}

// begin opens the store and makes the core. After an error the store is closed.
func (d *daemon) begin(lease clock.Instant) error {
	s := d.settings
	var file *reading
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
		return waitError{what: "waits for its store", cause: err}
	case err != nil:
		return waitError{what: "waits for its disk, and cannot join the cluster until it works", cause: err}
	}

	d.loopHistory.started = sysclock.Now().Boot
	d.start = startID(d.loopHistory.started)
	b, err := s.resume(file, protocol.Options{
		Boot: d.boot, Start: d.start, Stored: stored, NodeLease: lease, WatchdogOpen: d.guard.Inherited(), StoreDelay: int64(delay),
		AwaitHardware: true, LastAlive: d.lastAlive(), Roles: resources.KeptRoles(s.runDir, d.boot),
	})
	if err == nil {
		err = s.checkKeyKind(b)
	}
	if err != nil {
		_ = d.store.Close()
		return err
	}

	s.stored = b.node
	d.core = b.core
	d.startConfig = b.core.Config()
	d.fromStore = b.file == nil
	d.source = &source{
		Node:     b.node,
		Registry: s.files().Registry(b.node, b.isWitness()),
		keys:     b.keys,
		witness:  b.isWitness(),
	}
	if b.file != nil {
		logWarnings(d.log, b.file.Warnings)
	}
	return nil
}

// startState is what a daemon starts with.
type startState struct {
	node string
	core *cluster.Core
	keys *key.Ring
	file *reading // nil: it was not needed
}

// isWitness reports whether the node is a witness.
func (b startState) isWitness() bool {
	return (&config.Cluster{Nodes: b.core.Members()}).IsWitness(b.node)
}

// resume makes the core from the store in o or, if that has no cluster, from the file. file may be nil.
func (s *settings) resume(file *reading, o protocol.Options) (startState, error) {
	o.Random = func(n int) []byte {
		b := make([]byte, n)
		_, _ = rand.Read(b) // never fails
		return b
	}
	id := o.Stored.Identity
	if id.Lineage != "" {
		o.Node = id.Node
		before := s.predecessor(o.Boot, id.Node)
		keys, err := s.startKeys(before)
		if err != nil {
			return startState{}, err
		}
		o.Sealer = keys
		core, err := cluster.New(o, sysclock.Now())
		if err == nil {
			return s.recognise(startState{node: id.Node, core: core, keys: keys}, before)
		}
		if !errors.Is(err, cluster.ErrNeedsFile) {
			return startState{}, err
		}
	}

	var err error
	if file == nil {
		file, err = s.loadBetweenLogs(id.Node)
		if err != nil {
			return startState{}, err
		}
	}
	if id.Lineage != "" && id.Node != file.Node {
		return startState{}, finalError{Err: s.otherNode(id.Node, "this node is "+file.Node)}
	}

	o.Node = file.Node
	o.Config = file.Loaded.Cluster
	o.Digest = file.Loaded.Digest
	o.Source = file.Loaded.Source.Text
	keys := key.NewRing(file.keys)
	o.Sealer = keys
	core, err := cluster.New(o, sysclock.Now())
	return startState{node: o.Node, core: core, keys: keys, file: file}, err
}

// loadBetweenLogs reads the files of a node whose store has no log, but may have its name. The host name may differ,
// by mistake. Either name then counts only if the machine has an address of that node.
func (s *settings) loadBetweenLogs(node string) (*reading, error) {
	file, err := s.load()
	hostNameDiffers := node != "" && s.otherHostName(node) != ""
	if err == nil && hostNameDiffers && !hasAddressOf(file.Node, file.Loaded.Cluster.Nodes) {
		err = waitError{"waits, because its host name may be wrong",
			s.otherNode(node, "this machine is called "+file.Node+", and has no address of "+file.Node)}
	}
	if err == nil || node == "" {
		return file, err
	}

	named := *s
	named.stored = node
	file, namedErr := named.load()
	if namedErr == nil && hasAddressOf(node, file.Loaded.Cluster.Nodes) {
		return file, nil
	}
	return nil, err
}

// recognise verifies that the store belongs to this machine. A host name can get lost, and addresses can
// come up late. So the store is taken for a copy of another node's only if nothing matches.
func (s *settings) recognise(b startState, before *predecessor) (startState, error) {
	if s.node != "" && !standard.Names(s.node, b.node) {
		return b, finalError{Err: s.otherNode(b.node, "--node says "+s.node)}
	}
	if host := s.otherHostName(b.node); host != "" && before == nil && !hasAddressOf(b.node, b.core.Members()) {
		return b, waitError{"waits, because its store may be another machine's",
			s.otherNode(b.node, "this machine is called "+host+", and has none of that node's addresses")}
	}
	return b, nil
}

func (s *settings) otherNode(node, but string) error {
	return fmt.Errorf("the store in %s belongs to node %s, but %s: if this is %[2]s, give it its name back; otherwise empty that directory",
		s.stateDir, node, but)
}

// wouldStart returns what would keep a daemon with these settings from taking over from the
// running one. It changes nothing.
func (s *settings) wouldStart() error {
	boot, err := sysclock.BootID()
	if err != nil {
		return err
	}
	stored, err := store.Peek(s.stateDir, s.runDir)
	if err != nil {
		return err
	}
	b, err := s.resume(nil, protocol.Options{Boot: boot, Stored: stored})
	if err != nil {
		return fmt.Errorf("a new daemon would not start: %w", err)
	}

	// After a clean shutdown the next daemon takes the key file, if that is usable.
	next, err := s.readKeys()
	usable := err == nil
	if usable && next.IsWitness() && !b.isWitness() {
		return fmt.Errorf("a new daemon would not start: %w", s.onlyWitnessKey())
	}
	if usable && !key.Compatible(b.keys.Keys().IDs(), next.IDs()) {
		return fmt.Errorf("a new daemon would be cut off from the other nodes: %s and the running daemon do not accept each other's key; %s",
			s.keyFile(), "put the previous file back, or write new ones everywhere with haven key rotate")
	}
	return nil
}
