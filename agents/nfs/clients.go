package nfs

import (
	"context"
	"errors"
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
	// clientInterval is the interval for saving the list of clients, and for repeating a notification.
	clientInterval = time.Second
	// notifyTimeout limits one attempt to notify a client.
	notifyTimeout = 2 * time.Second
)

// recoverClients tells the NFS 3 clients that held locks on the previous server of the restart, and keeps the list of
// such clients for the next server, until ctx ends. Repeating that after a restart of the daemon does no harm. The daemon
// makes all clients reconnect, as for any virtual IP.
func (a *Agent) recoverClients(ctx context.Context, log *slog.Logger, s server) {
	awaitAddress(ctx, s.Addresses)
	var work sync.WaitGroup
	for _, client := range s.Restart.Clients.Locking {
		work.Go(func() { a.notifyClient(ctx, log, s, client) })
	}
	a.trackClients(ctx, log)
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

// trackClients saves the clients whenever they change.
func (a *Agent) trackClients(ctx context.Context, log *slog.Logger) {
	warned := false
	for process.Pause(ctx, clientInterval) == nil {
		err := a.withVolume(ctx, a.updateClients)
		if err != nil && !warned && ctx.Err() == nil {
			warned = true
			log.Warn("cannot save the list of NFS 3 clients; they may lose their locks in a failover", "error", err)
		}
	}
}

// updateClients saves the current clients.
func (a *Agent) updateClients() error {
	s, err := a.load()
	if err != nil {
		return err
	}
	kept := a.state().clients()
	// A client whose reclaim a second failover interrupts must be notified again. A client that has missed a whole
	// grace period must not be notified, because another client may have held its lock since.
	if !a.kernel().lockdInGrace() {
		kept.Locking = nil
	}
	recovered := !a.kernel().nfsdInGrace()

	var current clients
	current.Locking, err = a.state().monitoredClients()
	if err != nil {
		return err
	}
	if !a.kernel().nfsdRuns() {
		return nil // stopping nfsd deletes statd's records and aborts the grace period
	}
	var leaseErr error
	if recovered && s.Lease > 0 { // each client has learned this server's lease, or has lost its state
		leaseErr = a.state().saveLease(s.Lease)
	}
	return errors.Join(leaseErr, a.state().saveClients(kept.with(current)))
}

// destroyConnections removes the sockets that a stopped server leaves behind. Clients reuse their port, so after
// a move and back an old socket would match their new connection, and both ends would ignore each other for minutes.
func (s server) destroyConnections() error {
	_, err := tcp.Reset(s.Addresses, tcp.Open|tcp.Closing, s.hasSocket)
	return err
}

// hasSocket reports whether a socket is at one of the server's ports.
func (s server) hasSocket(socket tcp.Socket) bool {
	return slices.Contains(s.Ports, socket.Local.Port())
}

// serverPorts returns the TCP ports of nfsd and lockd. The port of lockd is included because a reclaim would queue
// behind a lock request that is stuck.
func serverPorts(ctx context.Context) []uint16 {
	ports := []uint16{nfsPort}
	for _, local := range []peer{{network: "tcp", host: "127.0.0.1"}, {network: "tcp6", host: "::1"}} {
		if port, err := local.portOf(ctx, lockd); err == nil {
			ports = append(ports, port)
		}
	}
	return ports
}

// notifyClient asks an NFS 3 client to reclaim its locks, and retries during the grace period. It does so from each
// virtual IP, because statd does not record which address the client has mounted.
func (a *Agent) notifyClient(ctx context.Context, log *slog.Logger, s server, client string) {
	pending := s.Addresses
	var lastErr error
	for len(pending) > 0 && a.kernel().lockdInGrace() {
		var failed []netip.Addr
		for _, address := range pending {
			attempt, cancel := context.WithTimeout(ctx, notifyTimeout)
			err := notifyRestart(attempt, client, address, s.Restart.StateNumber)
			cancel()
			if err != nil {
				lastErr = err
				failed = append(failed, address)
			}
		}
		pending = failed
		if process.Pause(ctx, clientInterval) != nil {
			return
		}
	}
	if lastErr != nil && len(pending) == len(s.Addresses) {
		log.Warn("cannot notify an NFS 3 client over UDP; it has lost any locks it held", "client", client, "error", lastErr)
	}
}
