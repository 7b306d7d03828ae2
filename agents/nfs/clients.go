package nfs

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/internal/network"
	"haven/internal/process"
	"haven/internal/tcp"
)

const (
	// clientInterval is the time between two rounds of tickles, and between two looks at the connections. Linux answers
	// one tickle in 500 ms (tcp_invalid_ratelimit).
	clientInterval = time.Second
	// tickleRounds allows for lost packets, and for a client that has yet to learn the new MAC address.
	tickleRounds = 5
	// notifyTimeout limits one attempt to notify a client.
	notifyTimeout = 2 * time.Second
)

// recoverClients tells the previous server's clients of the restart, and keeps the list of connections
// for the next server, until ctx ends. Repeating that after a restart of the daemon does no harm.
func (a *Agent) recoverClients(ctx context.Context, log *slog.Logger, s server) {
	var connections []tcp.Connection
	var lockClients []string
	var stateNumber uint32
	err := a.withVolume(ctx, func() (err error) {
		connections = a.state().connections()
		lockClients, err = a.state().lockClients()
		if err != nil {
			return err
		}
		stateNumber, err = a.state().stateNumber()
		return err
	})
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		log.Warn("cannot read the list of NFS 3 clients; they lose their locks", "error", err)
	}

	awaitAddress(ctx, s.Addresses)
	var work sync.WaitGroup
	work.Go(func() { a.trackConnections(ctx, log, connections) })
	if len(lockClients) > 0 {
		a.notifyLockClients(ctx, log, lockClients, s.Addresses, stateNumber)
	}
	work.Wait()
}

// awaitAddress waits until this node has one of the addresses, but at most a minute.
func awaitAddress(ctx context.Context, addresses []netip.Addr) {
	isUp := func(address netip.Addr) bool {
		local, _ := network.IsLocal(address)
		return local
	}
	_, _ = process.Await(ctx, time.Minute, func() (bool, error) { return slices.ContainsFunc(addresses, isUp), nil })
}

// trackConnections tickles the previous connections, and saves the current ones whenever they change.
// Without a tickle a client waits for its next retransmission, or a minute if it expects a reply.
func (a *Agent) trackConnections(ctx context.Context, log *slog.Logger, previous []tcp.Connection) {
	saved := previous
	warned := false
	for round := 0; ; round++ {
		if round == tickleRounds {
			previous = nil
		}
		for _, connection := range previous {
			_ = connection.Tickle() // its virtual IP may not be up yet
		}
		if process.Pause(ctx, clientInterval) != nil {
			return
		}

		list, err := a.connectionsWith(previous)
		if err == nil && !slices.Equal(list, saved) {
			err = a.withVolume(ctx, func() error { return a.state().saveConnections(list) })
		}
		if err == nil {
			saved = list
		} else if !warned && ctx.Err() == nil {
			warned = true
			log.Warn("cannot save the list of NFS connections; clients may be slow to notice a failover", "error", err)
		}
	}
}

// connectionsWith returns the clients' current connections and the given ones, sorted.
func (a *Agent) connectionsWith(others []tcp.Connection) ([]tcp.Connection, error) {
	s, err := a.load() // the group may have got another virtual IP
	if err != nil {
		return nil, err
	}
	list := slices.Clone(others)
	err = eachSocket(s.Addresses, func(_ *tcp.Table, socket tcp.Socket) error {
		list = append(list, socket.Connection)
		return nil
	})
	slices.SortFunc(list, func(x, y tcp.Connection) int {
		return cmp.Or(x.Remote.Compare(y.Remote), x.Local.Compare(y.Local))
	})
	return slices.Compact(list), err
}

// destroyConnections removes the sockets that a stopped server leaves behind. Clients reuse their port, so after
// a move and back an old socket would match their new connection, and both ends would ignore each other for minutes.
func destroyConnections(addresses []netip.Addr) error {
	return eachSocket(addresses, (*tcp.Table).Destroy)
}

// eachSocket calls f for each NFS connection to one of the addresses, until it fails.
func eachSocket(addresses []netip.Addr, f func(*tcp.Table, tcp.Socket) error) error {
	table, err := tcp.OpenTable()
	if err != nil {
		return err
	}
	defer table.Close()

	var sockets []tcp.Socket
	err = table.Each(addresses, tcp.Open|tcp.Closing, func(socket tcp.Socket) bool {
		if socket.Local.Port() == nfsPort {
			sockets = append(sockets, socket)
		}
		return true
	})
	if err != nil {
		return err
	}
	for _, socket := range sockets {
		if err := f(table, socket); err != nil {
			return err
		}
	}
	return nil
}

// saveClients brings the lists of clients up to date before a stop.
func (a *Agent) saveClients() error {
	if err := a.state().retainLockClients(); err != nil {
		return err
	}
	list, err := a.connectionsWith(a.state().connections())
	if err != nil {
		return err
	}
	return a.state().saveConnections(list)
}

// notifyLockClients asks NFS 3 clients to reclaim their locks, and returns at the end of the grace period. It replaces
// sm-notify(8), which forgets a client once it is notified, before it has reclaimed.
func (a *Agent) notifyLockClients(ctx context.Context, log *slog.Logger, clients []string, addresses []netip.Addr, stateNumber uint32) {
	grace, endGrace := context.WithCancel(ctx)
	var work sync.WaitGroup
	for _, client := range clients {
		work.Go(func() {
			notified := notifyFromAll(grace, client, addresses, stateNumber)
			if !notified && ctx.Err() == nil {
				log.Warn("an NFS 3 client has lost any locks it held: its rpcbind and rpc.statd did not answer over UDP "+
					"during the grace period", "client", client)
			}
		})
	}
	for a.lockdInGrace() && ctx.Err() == nil {
		_ = process.Pause(ctx, clientInterval)
	}
	endGrace()
	work.Wait()

	if ctx.Err() != nil || !a.nfsdRuns() {
		return // the grace period was cut short
	}
	if err := a.withVolume(ctx, a.state().forgetLockClients); err != nil {
		log.Warn("cannot update the list of NFS 3 clients", "error", err)
	}
}

// notifyFromAll notifies a client from each virtual IP, because statd does not record which one it has mounted.
// It retries until ctx ends, and reports whether any notification has arrived.
func notifyFromAll(ctx context.Context, client string, addresses []netip.Addr, stateNumber uint32) bool {
	pending := addresses
	for len(pending) > 0 && ctx.Err() == nil {
		var failed []netip.Addr
		for _, address := range pending {
			attempt, cancel := context.WithTimeout(ctx, notifyTimeout)
			err := notifyRestart(attempt, client, address, stateNumber)
			cancel()
			if err != nil {
				failed = append(failed, address)
			}
		}
		pending = failed
		_ = process.Pause(ctx, clientInterval)
	}
	return len(pending) < len(addresses)
}
