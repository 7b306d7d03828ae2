package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"haven/test/chaos/campaign"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
)

// waitTimeout is the timeout of every command and wait. It allows for a busy machine.
var waitTimeout = 2 * time.Minute

const pollInterval = 100 * time.Millisecond

// manager is what keeps the database up: Haven, or Patroni.
type manager interface {
	// healthyPrimary returns the primary if the manager reports a healthy cluster, and otherwise the problem as an error.
	healthyPrimary(ctx context.Context) (primary, error)
	// applyFixes runs the commands that the manager recommends to the operator.
	applyFixes(ctx context.Context)
	// removeOldData deletes the data that the manager has moved aside. The lab's disks are in memory.
	removeOldData(ctx context.Context) error
	// move makes another node the primary.
	move(ctx context.Context, from, to string) error
	// statusScript is a script that prints the manager's view.
	statusScript() string
}

// primary identifies one term of a primary.
type primary struct {
	node string
	term uint64 // changes with each promotion
}

// site is a lab with a replicated database and its client.
type site struct {
	*nspawn.Lab
	scenario.Topology
	engine  *engine
	manager manager
	client  *client
	size    int     // of the data that a production-like server begins with, in MB
	primary primary // at the last audit
	samples []int64 // the digests of the rows that never change, as the first primary had them
	log     *campaign.Log
	since   time.Time // when the present fault began

	snapshots campaign.Snapshots
}

// topology is two nodes and a witness, or three nodes. Either has a client.
func topology(nodes int, packages ...string) scenario.Topology {
	t := scenario.Topology{Nodes: []string{"n1", "n2", "n3"}[:nodes], Clients: []string{clientHost}, Links: 1, Packages: packages}
	if nodes == 2 {
		t.Witnesses = []string{"w1"}
	}
	return t
}

// openSite returns a site whose servers are provisioned, but not running. It has no manager yet.
func openSite(ctx context.Context, o options, log *campaign.Log, t scenario.Topology, e *engine) (*site, error) {
	t.Debian = []int{o.debian}
	l, err := nspawn.Open(ctx, t, nspawn.Volume{Path: scenario.Translate(e.dataDisk, o.debian)}, nspawn.Volume{Path: logVolume},
		nspawn.Volume{Path: tablespaceVolume}, nspawn.Volume{Path: backupVolume, Shared: true})
	if err != nil {
		return nil, err
	}
	addresses := map[string]netip.Addr{virtualIP: netip.MustParseAddr("10.77.1.100")}
	for _, name := range t.Hosts() {
		addresses[name], _ = t.Address(name, 1)
	}
	c := &client{host: l.Container(clientHost), engine: e, addresses: addresses}
	s := &site{Lab: l, Topology: t, engine: e, client: c, size: o.size, log: log, since: time.Now()}
	if err := s.provision(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// start starts the writers, and waits until the database is healthy. pause is the interval between two rows of a writer.
func (s *site) start(ctx context.Context, pause time.Duration) error {
	s.client.startWriters(ctx, s.Nodes, pause)
	err := s.awaitHealthy(ctx)
	return err
}

// Close stops the writers and the lab.
func (s *site) Close() error {
	s.client.stopWriters()
	return s.Lab.Close()
}

// run runs a script on a host. It must succeed.
func (s *site) run(ctx context.Context, host, script string) error {
	_, err := s.output(ctx, host, script)
	return err
}

// runOnAll runs a script on one host after the other.
func (s *site) runOnAll(ctx context.Context, hosts []string, script string) error {
	for _, host := range hosts {
		if err := s.run(ctx, host, script); err != nil {
			return err
		}
	}
	return nil
}

// output is like run, and returns what the script prints.
func (s *site) output(ctx context.Context, host, script string) (string, error) {
	script = s.translate(script)
	s.log.Printf("%s# %s", host, script)
	out, err := campaign.Output(ctx, s.Container(host), waitTimeout, script)
	if err != nil {
		return "", fmt.Errorf("on %s: %s: %w", host, script, err)
	}
	return out, nil
}

// translate adapts a script to the hosts' release.
func (s *site) translate(script string) string { return scenario.Translate(script, s.Debian[0]) }

// await retries a condition until it is met.
func (s *site) await(ctx context.Context, condition func() error) error {
	return campaign.Await(ctx, s.log, waitTimeout, condition)
}

// Logs returns each host's status, and its logs since the present fault began.
func (s *site) Logs(ctx context.Context) map[string]string {
	files := map[string]string{}
	for _, host := range s.Hosts() {
		scripts := map[string]string{
			".status.txt":  s.manager.statusScript(),
			".journal.log": fmt.Sprintf("journalctl --no-pager --utc -o short-precise --no-hostname --since @%d | head -n 400", s.since.Unix()-1),
		}
		if !slices.Contains(s.Witnesses, host) {
			scripts[".server.log"] = s.translate(s.engine.log)
		}
		for suffix, script := range scripts {
			out, err := campaign.Output(ctx, s.Container(host), 10*time.Second, script)
			if err != nil {
				out = err.Error() // it has the output
			}
			files[host+suffix] = out
		}
	}
	return files
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == name })
}
