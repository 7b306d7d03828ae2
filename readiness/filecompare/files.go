// Package filecompare compares the files of groups with those on other nodes, and copies them when an operator says so.
// Contents and digests travel only in calls that a witness may not make, and are never reported or logged. The names of
// files appear only in a problem's Output, which neither a witness nor a read-only user gets.
package filecompare

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/mountinfo"
	"haven/internal/packagelock"
	"haven/internal/phrase"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

// Options configures a Service. All fields are required.
type Options struct {
	Node      string // this node
	StateDir  string
	Log       *slog.Logger
	Published *published.State
	Call      peers.Transport
	Report    func(...problem.Problem)
	Record    func(api.Notice) // adds to this node's history
	// Rehearsed returns what a group has used in its newest rehearsal on this node.
	Rehearsed func(group string) servicefiles.Usage
	// Replaced is told which files of a group a copy has changed, and returns the services that keep running with the old ones.
	Replaced func(group string, paths []string) (services []string)
}

// Service is the part of a daemon that handles the groups' files. It is safe for concurrent use.
type Service struct {
	opts    Options
	scanner scanner
	copying sync.Mutex
	copied  chan struct{} // wakes Watch

	isInstalling func() bool // tests replace it
}

// New returns a Service, which compares nothing until Watch runs.
func New(o Options) *Service {
	return &Service{
		opts:         o,
		scanner:      scanner{run: ScanTask.Run, known: map[scanKey]knownScan{}},
		copied:       make(chan struct{}, 1),
		isInstalling: packagelock.IsInstalling,
	}
}

// MethodFiles asks about the files of groups. The queries and the answers are by group.
const MethodFiles peers.Method[map[string]query, map[string]answer] = peers.NameFiles

// query asks a node about the files of a group.
type query struct {
	Set   string   `json:"set"`             // the fingerprint of the caller's servicefiles.Set
	Known string   `json:"known,omitempty"` // the fingerprint of the inventory which the caller has already
	Read  []string `json:"read,omitempty"`  // the files whose contents the caller wants
	Fresh bool     `json:"fresh,omitempty"` // the files must be selected anew, as for a copy

	Usage servicefiles.Usage `json:"usage,omitzero"` // the files that the group has used on the caller
}

// inventory has a group's files on one node.
type inventory struct {
	Used     servicefiles.Selection `json:"used,omitzero"`
	Manifest servicefiles.Manifest  `json:"manifest"`
}

// answer is the reply to a query.
type answer struct {
	inventory // Manifest is nil if the caller knows this inventory already
	servicefiles.Contents
	Failure    *failure `json:"failure,omitempty"`
	Installing bool     `json:"installing,omitempty"` // a package manager is running on the answering node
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

// usageOf returns what this node knows of the files that a group's services use.
func (s *Service) usageOf(group string, set servicefiles.Set, machine func() servicefiles.Machine) servicefiles.Usage {
	if len(set.Services) == 0 {
		return servicefiles.Usage{}
	}
	u := s.opts.Rehearsed(group)
	u.Machine = machine()
	return u
}

// machineOf returns a function that reads this node's addresses and mounts when it is first called.
func machineOf(c *config.Cluster) func() servicefiles.Machine {
	return sync.OnceValue(func() servicefiles.Machine {
		mounts, _ := mountinfo.Read(mountinfo.Self) // the groups' own mount points are known even after an error
		m := servicefiles.MachineWith(mounts)
		m.Addresses = ownAddresses(c)
		return m
	})
}

// maxAddresses limits ownAddresses.
const maxAddresses = 32

// ownAddresses returns the addresses of this node that do not belong to a group.
func ownAddresses(c *config.Cluster) (own []string) {
	virtual := map[netip.Addr]bool{}
	for i := range c.Groups {
		for _, a := range c.Groups[i].Addresses() {
			virtual[a] = true
		}
	}
	all, _ := net.InterfaceAddrs() // after an error, the addresses in [nodes] still count
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err == nil && prefix.Addr().IsGlobalUnicast() && !virtual[prefix.Addr()] && len(own) < maxAddresses {
			own = append(own, prefix.Addr().String())
		}
	}
	return own
}

// HandleQuery handles MethodFiles. It does not answer for a group that the two nodes define differently, as for
// a moment after a change: files would seem to be missing.
func (s *Service) HandleQuery(ctx context.Context, r peers.Request[map[string]query]) (map[string]answer, error) {
	cluster, _ := s.opts.Published.Config()
	sets := servicefiles.Of(cluster)
	machine := machineOf(cluster)
	isInstalling := s.isInstalling()
	began := time.Now()
	answers := map[string]answer{}
	for group, q := range r.Arg {
		set := sets[group]
		_, err := s.find(cluster, group, s.opts.Node, r.From)
		if err != nil || fingerprint(set) != q.Set {
			continue
		}
		scan := s.scanner.scan
		if q.Fresh {
			scan = s.scanner.rescan
		}
		order := scanOrder{Set: set, Node: s.opts.Node, Here: s.usageOf(group, set, machine), There: q.Usage}
		a := s.answerFrom(scan(ctx, scanKey{r.From, group}, order), set, q)
		a.Installing = isInstalling
		answers[group] = a
		if time.Since(began) > peers.SlowTimeout-ScanTask.Timeout-time.Second {
			break // another scan could outlast the call, so the remaining groups wait for the next one
		}
	}
	return answers, nil
}

// answerFrom returns the answer to a query, given the result of its scan.
func (s *Service) answerFrom(result scanResult, set servicefiles.Set, q query) answer {
	if result.Failure != nil {
		return answer{Failure: result.Failure}
	}
	contents, err := set.Read(result.Manifest, q.Read)
	if err != nil {
		return answer{Failure: &failure{Node: s.opts.Node, Output: problem.Output(err.Error())}}
	}
	a := answer{Contents: contents}
	if fingerprint(result.inventory) != q.Known {
		a.inventory = result.inventory
	}
	return a
}

// call calls a method on a node, and waits for as long as a scan may take.
func (s *Service) call[Arg, Result any](ctx context.Context, node string, m peers.Method[Arg, Result], arg Arg) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	return m.Call(ctx, s.opts.Call, node, arg)
}
