// Package keys manages the keys of a running daemon: it checks and reloads the key file, and rotates the cluster's key.
package keys

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"haven/cmd/havend/internal/startup"
	"haven/config/key"
	"haven/membership"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rotation"
	"haven/problem"
)

// Options are what a Manager needs of its daemon.
type Options struct {
	Settings  *startup.Settings
	Node      string
	Witness   bool
	Boot      string    // the kernel's boot ID
	Ring      *key.Ring // the keys in use
	Log       *slog.Logger
	Report    func(...problem.Problem) // gets the result of each Inspect; it must not block
	Published *published.State
	Peers     *peers.Client
	Links     func() []membership.LinkStatus
}

// Manager manages the keys. It is safe for concurrent use.
type Manager struct {
	options  Options
	keeper   *rotation.Keeper
	rotating sync.Mutex // held by RotateKey
}

// NewManager returns a Manager. It does not read the key file yet.
func NewManager(options Options) *Manager {
	k := &Manager{options: options}
	k.keeper = k.newKeeper()
	return k
}

var errHeartbeatKeys = errors.New("this node runs from Heartbeat's files: change authkeys manually in three steps, as described in haven.toml(5)")

func (k *Manager) newKeeper() *rotation.Keeper {
	return &rotation.Keeper{
		Ring:    k.options.Ring,
		Witness: k.options.Witness,
		Ready:   k.readyToRotate,
		Read:    k.options.Settings.ReadKeys,
		Changed: k.keysChanged,
		Write: func(keys key.Keys) error {
			if k.options.Settings.UsesAuthkeys() {
				return errHeartbeatKeys
			}
			return keys.Replace(k.options.Settings.Key)
		},
	}
}

func (k *Manager) keysChanged(before key.Keys) {
	keys := k.options.Ring.Keys()
	if slices.Equal(keys, before) {
		return
	}
	k.SaveForRestart(keys)
	k.options.Log.Info("the active keys have changed; the first is used for sending", "ids", keys.IDs())
	if keys.IsWitness() && !before.IsWitness() {
		// Nodes use the node key until they get a packet that lacks the proof of that key.
		for _, n := range k.options.Published.Status().Nodes {
			MethodKeyIDs.Notify(k.options.Peers.Endpoint.Notify, n.Name, peers.Nothing{})
		}
	}
}

// CheckWitnessKey warns of a witness that has the nodes' key, because a break-in on that witness is as dangerous as on
// a node.
func (k *Manager) CheckWitnessKey() []problem.Problem {
	if !k.options.Witness || k.options.Ring.IsWitness() {
		return nil
	}
	return []problem.Problem{{
		Headline: "the witness " + k.options.Node + " has the nodes' key: anyone who obtains it gains root on every node",
		Fix:      "run haven key rotate on a node, which gives witnesses only the witness key; to create a witness key manually, use haven key witness",
	}}
}

// ReloadKeys puts a changed key file in use, unless that would lock a machine out. It returns what to tell the operator.
func (k *Manager) ReloadKeys(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*peers.Timeout)
	defer cancel()
	result := make(chan string, 1)
	go func() { // the file may hang
		changed, err := k.keeper.Reload(func(file, inUse key.Keys) error {
			return k.checkCompatible(ctx, file.IDs(), inUse.IDs())
		})
		switch {
		case err != nil:
			result <- fmt.Sprintf("the key file was not activated: %v", err)
		case changed:
			k.Inspect()
			result <- "the key file is now active"
		default:
			result <- ""
		}
	}()
	select {
	case text := <-result:
		return text
	case <-ctx.Done():
		return "timed out reading the key file"
	}
}

// checkCompatible returns an error unless this node and each peer would still accept each other's packets. A node
// that is locked out already has nothing to lose.
func (k *Manager) checkCompatible(ctx context.Context, file, inUse []key.ID) error {
	dropsKey := slices.ContainsFunc(inUse, func(id key.ID) bool { return !slices.Contains(file, id) })
	onlyAdded := file[0] == inUse[0] && !dropsKey
	if onlyAdded || k.isLockedOut() {
		return nil
	}
	answers := k.options.Peers.CallAll(ctx, MethodKeyIDs, peers.EveryNode, k.HandleKeyIDs)
	for _, n := range k.options.Published.Status().Nodes {
		if n.Name == k.options.Node {
			continue
		}
		theirs, hasAnswered := answers[n.Name]
		if !hasAnswered || theirs.Err != nil {
			return fmt.Errorf("cannot check that %s has the new key: it is not responding", n.Name)
		}
		if !key.Compatible(file, theirs.Result) {
			return fmt.Errorf("%s and this node could no longer communicate; use haven key rotate to change the key safely",
				n.Name)
		}
	}
	return nil
}

// isLockedOut reports whether a peer uses another key, and this node is in a minority or alone.
func (k *Manager) isLockedOut() bool {
	links := k.options.Links()
	keyMismatch := slices.ContainsFunc(links, func(l membership.LinkStatus) bool { return l.DownReason == membership.DownKey })
	anyLinkUp := slices.ContainsFunc(links, func(l membership.LinkStatus) bool { return l.Up })
	return keyMismatch && (!k.options.Published.Status().Quorum || !anyLinkUp)
}

// MethodKeyIDs asks for the IDs of the keys in use. Every member can compute them.
const MethodKeyIDs peers.Method[peers.Nothing, []key.ID] = peers.NameKeyIDs

// HandleKeyIDs handles MethodKeyIDs.
func (k *Manager) HandleKeyIDs(context.Context, peers.Request[peers.Nothing]) ([]key.ID, error) {
	return k.options.Ring.Keys().IDs(), nil
}

// SaveForRestart sets the keys that the next daemon of this boot takes instead of the key file's.
func (k *Manager) SaveForRestart(keys key.Keys) {
	if err := k.options.Settings.SaveKeys(k.options.Boot, k.options.Node, keys); err != nil {
		k.options.Log.Warn("cannot save the key for a restart: havend will need the key file", "error", err)
	}
}
