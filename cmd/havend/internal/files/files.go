// Package files compares the files of groups with those on other nodes, and copies them when an operator says so.
// Contents and digests travel only in calls that a witness may not make, and are never reported or logged.
package files

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/peers"
	"haven/cmd/havend/internal/view"
	"haven/config"
	"haven/internal/phrase"
	"haven/membership/rpc"
	"haven/problem"
	"haven/resources/servicefiles"
)

// Options configures a Service. All fields are required.
type Options struct {
	Node     string // this node
	StateDir string
	Log      *slog.Logger
	View     *view.View
	Call     func(ctx context.Context, to, method, arg string) (rpc.Reply, error)
	Report   func(...problem.Problem)
	Record   func(api.Notice) // adds to this node's history
	// Rehearsed returns what a group has used in its newest rehearsal on this node.
	Rehearsed func(group string) servicefiles.Usage
	// ScopeName returns the systemd scope of a resource that is no unit. HasScopes is false if systemd does not run the daemon.
	ScopeName func(group, resource string) string
	HasScopes bool
}

// Service is the part of a daemon that handles the groups' files. It is safe for concurrent use.
type Service struct {
	opts     Options
	observer *observer
	copying  sync.Mutex
	copied   chan struct{} // wakes Watch

	isInstalling func() bool // tests replace it

	// scanning guards the fields below. Unlike with a mutex, calls do not pile up behind a file system that hangs.
	scanning  chan struct{}
	manifests map[string]servicefiles.Manifest // this node's newest manifests, by group
	answered  map[pairing]answered
}

// New returns a Service, which compares nothing until Watch runs.
func New(o Options) *Service {
	return &Service{
		opts:         o,
		observer:     newObserver(o),
		answered:     map[pairing]answered{},
		copied:       make(chan struct{}, 1),
		isInstalling: servicefiles.IsInstalling,
		scanning:     make(chan struct{}, 1),
		manifests:    map[string]servicefiles.Manifest{},
	}
}

// query asks a node about the files of a group.
type query struct {
	Set   string   `json:"set"`             // the fingerprint of the caller's servicefiles.Set
	Known string   `json:"known,omitempty"` // the fingerprint of the inventory which the caller has already
	Read  []string `json:"read,omitempty"`  // the files whose contents the caller wants

	Usage servicefiles.Usage `json:"usage,omitzero"` // the files that the group has used on the caller
}

// inventory has a group's files on one node.
type inventory struct {
	Used     servicefiles.Selection `json:"used,omitzero"`
	Manifest servicefiles.Manifest  `json:"manifest"`
}

// pairing is a group, and a node that compares its files with those on this node.
type pairing struct{ group, node string }

// answered is the newest inventory of a pairing.
type answered struct {
	inventory
	inputs   string // the fingerprint of what Used was selected from
	selected time.Time
}

// selectInterval is how long a selection lasts while no selected file changes. The selection is then repeated, because
// a path that was skipped may have appeared.
const selectInterval = time.Minute

// answer is the reply to a query.
type answer struct {
	inventory                    // Manifest is nil if the caller knows this inventory already
	Contents   map[string][]byte `json:"contents,omitempty"`
	Error      string            `json:"error,omitempty"`
	Installing bool              `json:"installing,omitempty"` // a package manager is running on the answering node
}

func fingerprint(v any) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(peers.JSON(v)))) }

// find returns a group of c, if it may run on all these nodes. No group may run on a witness.
func (s *Service) find(c *config.Cluster, name string, nodes ...string) (*config.Group, error) {
	i := slices.IndexFunc(c.Groups, func(g config.Group) bool { return g.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("%s has no group %s, or is a witness", s.opts.Node, name)
	}
	g := &c.Groups[i]
	for _, node := range nodes {
		if !slices.Contains(g.Nodes, node) {
			return nil, fmt.Errorf("group %s runs on %s, not on %q", name, phrase.Or(g.Nodes), node)
		}
	}
	return g, nil
}

// usageOf returns what this node has observed of a group's services.
func (s *Service) usageOf(group string, set servicefiles.Set, machine servicefiles.Machine) servicefiles.Usage {
	if len(set.Services) == 0 {
		return servicefiles.Usage{}
	}
	u := s.opts.Rehearsed(group)
	read, written := s.observer.usedBy(set.Services)
	u.Read = slices.Concat(read, u.Read)
	u.Written = slices.Concat(written, u.Written)
	u.Machine = machine
	return u
}

// lockScanning waits for its turn to read files.
func (s *Service) lockScanning(ctx context.Context) (unlock func(), err error) {
	select {
	case s.scanning <- struct{}{}:
		return func() { <-s.scanning }, nil
	case <-ctx.Done():
		return nil, errors.New("reading the files takes too long")
	}
}

// scan returns this node's present manifest, which must not be modified.
func (s *Service) scan(ctx context.Context, group string, set servicefiles.Set) (servicefiles.Manifest, error) {
	unlock, err := s.lockScanning(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	m, err := set.Scan(s.manifests[group])
	s.manifests[group] = m
	return m, err
}

// takeInventory selects and scans a group's files for another node. A selection reads the configuration, so it is
// repeated only if something has changed, if the last selection is old, or if the other node begins anew, as for a
// copy.
func (s *Service) takeInventory(ctx context.Context, p pairing, set servicefiles.Set, q query, machine servicefiles.Machine) (inventory, error) {
	unlock, err := s.lockScanning(ctx)
	if err != nil {
		return inventory{}, err
	}
	defer unlock()
	maps.DeleteFunc(s.answered, func(_ pairing, a answered) bool { return time.Since(a.selected) > 10*selectInterval })

	usage := s.usageOf(p.group, set, machine)
	inputs := fingerprint([]any{set, usage, q.Usage})
	last := s.answered[p]
	if q.Known != "" && inputs == last.inputs && time.Since(last.selected) < selectInterval {
		m, err := set.With(last.Used, s.opts.Node).Scan(last.Manifest)
		if err == nil && maps.Equal(m, last.Manifest) {
			return last.inventory, nil
		}
	}

	next := answered{inputs: inputs, selected: time.Now()}
	next.Used = set.Select(usage, q.Usage)
	next.Manifest, err = set.With(next.Used, s.opts.Node).Scan(last.Manifest)
	s.answered[p] = next
	return next.inventory, err
}

// HandleQuery handles peers.MethodFiles. It does not answer for a group that the two nodes define differently, as for
// a moment after a change: files would seem to be missing.
func (s *Service) HandleQuery(ctx context.Context, r rpc.Request) rpc.Reply {
	var queries map[string]query
	if err := json.Unmarshal([]byte(r.Arg), &queries); err != nil {
		return rpc.Reply{Code: int(api.CodeUsage), Text: err.Error()}
	}
	cluster, _ := s.opts.View.Config()
	sets := servicefiles.Of(cluster)
	isInstalling := s.isInstalling()
	machine := s.observer.machine()
	answers := map[string]answer{}
	for group, q := range queries {
		set := sets[group]
		_, err := s.find(cluster, group, s.opts.Node, r.From)
		if err != nil || fingerprint(set) != q.Set {
			continue
		}
		a := answer{Installing: isInstalling}
		a.inventory, err = s.takeInventory(ctx, pairing{group, r.From}, set, q, machine)
		if err == nil {
			a.Contents, err = set.Read(a.Manifest, q.Read)
		}
		if err != nil {
			a = answer{Installing: isInstalling, Error: "on " + s.opts.Node + ", " + err.Error()}
		} else if fingerprint(a.inventory) == q.Known {
			a.inventory = inventory{}
		}
		answers[group] = a
	}
	return rpc.Reply{Text: peers.JSON(answers)}
}

// call calls a method on a node, and decodes the reply into result.
func (s *Service) call(ctx context.Context, node, method string, arg, result any) error {
	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	reply, err := s.opts.Call(ctx, node, method, peers.JSON(arg))
	if err != nil {
		return err
	}
	if reply.Code != int(api.CodeOK) {
		return errors.New(reply.Text)
	}
	return json.Unmarshal([]byte(reply.Text), result)
}
