package nfs

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/agents/nfs/internal/wake"
	"haven/internal/process"
)

// wakeTimeout limits how long the idle clients delay the virtual IP.
const wakeTimeout = time.Second

// sleepers are the idle clients of the previous server, which have yet to be woken. The zero value is ready, and safe for
// concurrent use.
type sleepers struct {
	mu      sync.Mutex
	clients []wake.Client
}

func (s *sleepers) set(clients []wake.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = clients
}

// take removes and returns the clients of one virtual IP.
func (s *sleepers) take(ip netip.Addr) (taken []wake.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = slices.DeleteFunc(s.clients, func(c wake.Client) bool {
		if c.Server.Addr() == ip {
			taken = append(taken, c)
		}
		return c.Server.Addr() == ip
	})
	return taken
}

// WakeClients makes the idle clients of a virtual IP reconnect, if the server has just started and waits for them. Call
// it when the address may be added, and has yet to be. announce must draw the address's packets to this node. Without such
// clients, WakeClients returns at once.
func (a *Agent) WakeClients(ctx context.Context, log *slog.Logger, ip netip.Addr, announce func()) {
	a.recorder.Thaw(ip)
	clients := a.sleepers.take(ip)
	if len(clients) == 0 || !a.kernel().nfsdInGrace() {
		return
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	announce()
	woken, err := wake.Call(ctx, ip, clients)
	if err != nil {
		log.Warn("cannot wake the idle NFS clients; the grace period lasts until they renew their leases", "address", ip, "error", err)
		return
	}
	log.Info("called the idle NFS clients", "address", ip, "connections", len(clients), "woken", woken, "took", time.Since(began))
}

// LeaveClients notes the idle clients of a virtual IP for the next server. Call it just before the address is removed.
// Without such clients, it returns at once.
func (a *Agent) LeaveClients(log *slog.Logger, ip netip.Addr) {
	if err := a.recorder.Freeze(ip); err != nil {
		log.Warn("cannot prepare the idle NFS clients for a move; they may delay the others", "address", ip, "error", err)
	}
}

// trackIdleClients records the idle clients for the next server, until ctx ends.
func (a *Agent) trackIdleClients(ctx context.Context, log *slog.Logger, s server) {
	var warning sync.Once
	warn := func(err error) {
		if err != nil && ctx.Err() == nil && !errors.Is(err, errVolumeBusy) {
			warning.Do(func() {
				log.Warn("cannot record the idle NFS clients; they may delay the others after a failover", "error", err)
			})
		}
	}
	var watches sync.WaitGroup
	defer watches.Wait()
	for _, family := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		if i := slices.IndexFunc(s.Addresses, family); i >= 0 {
			watches.Go(func() { warn(a.recorder.Watch(ctx, s.Addresses[i])) })
		}
	}
	if a.startedHere.Load() != s.Since {
		warn(a.withVolume(ctx, func() error {
			a.recorder.Resume(a.state().idleClients())
			return nil
		}))
	}

	awaitAddress(ctx, s.Addresses) // until then, the record of the previous server is the one that counts
	var saved []byte
	for process.Pause(ctx, clientInterval) == nil {
		warn(a.saveIdleClients(ctx, s, &saved))
	}
}

// saveIdleClients writes the record, unless it equals saved.
func (a *Agent) saveIdleClients(ctx context.Context, s server, saved *[]byte) error {
	clients, updateErr := a.recorder.Update(ctx, s.Addresses)
	record, err := json.Marshal(clients)
	if err != nil || len(clients) == 0 || bytes.Equal(record, *saved) {
		return errors.Join(updateErr, err) // an old record is harmless, because no client is at its sequence numbers
	}
	err = a.withVolume(ctx, func() error { return a.state().file(idleClientsFile).Write(record) })
	if err == nil {
		*saved = record
	}
	return errors.Join(updateErr, err)
}

// idleClients returns the record. A damaged one counts as empty.
func (s state) idleClients() []wake.Client {
	clients, _ := s.file(idleClientsFile).ReadJSON[[]wake.Client]()
	return clients
}
