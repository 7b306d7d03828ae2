package mysql

import (
	"context"
	"crypto/rand"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"haven/agents/database"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/process"
)

// Promote implements database.Server. There is no need to wait for a former primary that is still running: no replica
// acknowledges its commits.
func (s *server) Promote(ctx context.Context, p database.Promotion) error {
	return s.withSession(ctx, func(c *session, st status) error {
		if err := s.configurePrimary(ctx, c, st, p); err != nil {
			return err
		}
		if err := s.restoreRetryCount(ctx, c); err != nil {
			return err
		}
		if err := p.Commit(); err != nil {
			return err
		}
		if err := c.run(ctx, "set global read_only = 0"); err != nil {
			return err
		}
		return s.runEvents(ctx, c, st)
	})
}

// restoreRetryCount gives net_retry_count its configured value. changeMaster has lowered the variable, which affects
// all clients.
func (s *server) restoreRetryCount(ctx context.Context, c *session) error {
	o, err := s.readOptions()
	if err != nil || !c.maria {
		return err
	}
	if count, err := strconv.ParseUint(o.get("net_retry_count"), 10, 32); err == nil {
		return c.exec(ctx, "set global net_retry_count = ?", count)
	}
	return c.run(ctx, "set global net_retry_count = default")
}

// runEvents starts the event scheduler if the option files enable events.
func (s *server) runEvents(ctx context.Context, c *session, st status) error {
	o, err := s.readOptions()
	if err != nil || !o.wantsEvents() || st.vars["event_scheduler"] == "DISABLED" {
		return err
	}
	return c.run(ctx, "set global event_scheduler = on")
}

// WaitFor implements database.Server.
func (s *server) WaitFor(ctx context.Context, nodes []string) error {
	return s.withSession(ctx, func(c *session, st status) error {
		if st.on("read_only") {
			return errNotPrimary
		}
		return s.configurePrimary(ctx, c, st, database.Promotion{WaitFor: nodes})
	})
}

// errNotPrimary keeps a server that has restarted from being taken for a primary without replicas.
var errNotPrimary = diag.New("the server is read-only")

// configurePrimary sets up the identity, the accounts and semi-synchronous replication on a promoted or adopted
// primary.
func (s *server) configurePrimary(ctx context.Context, c *session, st status, p database.Promotion) error {
	waitFor := p.WaitFor
	if s.Replication == config.Asynchronous {
		waitFor = nil
	}
	if len(waitFor) == 0 && st.on("rpl_semi_sync_master_enabled") { // first: a waiting commit may lock the accounts
		if err := c.run(ctx, "set global rpl_semi_sync_master_enabled = 0"); err != nil {
			return err
		}
	}
	if st.slave != nil {
		if err := s.resetReplication(ctx, c, p.Forced); err != nil {
			return err
		}
	}

	identity, err := c.identity(ctx)
	if err == nil && identity == "" {
		err = c.setIdentity(ctx, rand.Text())
	}
	if err != nil {
		return err
	}

	// While commits wait for no replica, all may acknowledge. So a replica need not reconnect when the waiting begins.
	if err := s.ensureAccounts(ctx, c, s.otherPeers(waitFor)); err != nil {
		return err
	}
	if len(waitFor) == 0 {
		return nil
	}
	return s.enableSemiSync(ctx, c, st)
}

// otherPeers returns the other nodes that have one of these names, or all other nodes if names is empty.
func (s *server) otherPeers(names []string) []database.Peer {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p database.Peer) bool {
		return p.Node == s.Node || len(names) > 0 && !slices.Contains(names, p.Node)
	})
}

// resetReplication removes the replication setup. It first applies the relay log, which RESET SLAVE discards. If the
// server cannot apply the whole relay log, that is an error unless forced is set.
func (s *server) resetReplication(ctx context.Context, c *session, forced bool) error {
	if err := c.drainRelayLog(ctx); err != nil {
		return err
	}
	applied, err := c.awaitApplied(ctx, time.Second)
	if err == nil && !applied { // a reader may hold a lock
		if err := c.disconnectClients(ctx); err != nil {
			return err
		}
		applied, err = c.awaitApplied(ctx, math.MaxInt64)
	}
	if err != nil {
		return err
	}
	if !applied && !forced {
		return diag.New(c.translate("the server cannot apply all transactions that it received; show slave status tells why"))
	}
	if !applied {
		s.Log.Warn("the promotion is forced: discarding the transactions that the server has received and cannot apply")
	}
	return c.run(ctx, "stop slave", "reset slave all")
}

// enableSemiSync makes commits wait for a replica, also if that has been switched off manually.
func (s *server) enableSemiSync(ctx context.Context, c *session, st status) error {
	if err := st.checkBinlog(); err != nil {
		return err
	}

	// At the timeout the server would acknowledge without a replica, so the timeout is set to 31 years.
	settings := []string{"set global rpl_semi_sync_master_timeout = 1000000000000"}
	semi, err := c.semiSyncStatus(ctx)
	if err != nil {
		return err
	}
	if semi["rpl_semi_sync_master_status"] != "ON" {
		if st.on("rpl_semi_sync_master_enabled") {
			s.Log.Warn("the server had fallen back to asynchronous replication; semi-synchronous replication is enabled again")
		}
		settings = append(settings,
			"set global rpl_semi_sync_master_enabled = 0",
			"set global rpl_semi_sync_master_wait_point = 'AFTER_SYNC'")
	}
	settings = append(settings,
		"set global rpl_semi_sync_master_wait_no_slave = 1",
		"set global rpl_semi_sync_master_enabled = 1")
	if err := c.run(ctx, settings...); err != nil {
		return err
	}

	semi, err = c.semiSyncStatus(ctx)
	if err == nil && semi["rpl_semi_sync_master_status"] != "ON" {
		return diag.New("the server failed to enable semi-synchronous replication; see its log")
	}
	return err
}

func (c *session) semiSyncStatus(ctx context.Context) (map[string]string, error) {
	return c.variables(ctx, "show global status like 'rpl_semi_sync_master_%'")
}

// replicaQueryTimeout is how long a replica may take to report its position.
const replicaQueryTimeout = time.Second

// Replicas implements database.Server. A primary does not know its replicas' positions, so Replicas queries each
// replica. It also releases the commits that the replicas have received and will not acknowledge.
func (s *server) Replicas(ctx context.Context) (position uint64, replicas []database.Replica, err error) {
	var st status
	var written transactions
	var semi map[string]string
	err = s.withSession(ctx, func(c *session, now status) (err error) {
		st = now
		written, err = c.transactions(ctx, now)
		if err == nil && st.on("rpl_semi_sync_master_enabled") {
			semi, err = c.semiSyncStatus(ctx)
		}
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	if st.on("read_only") {
		return 0, nil, errNotPrimary
	}

	position = written.applied()
	answers := s.queryReplicas(ctx, st, written, s.otherPeers(nil))
	var awaited []string
	if waitingCommits(semi) > 0 && position > 0 && len(answers) > 0 {
		awaited, err = s.acknowledge(ctx, semi, answers)
		if err != nil {
			s.Log.Debug("cannot release the commits that a replica has received", "why", err)
		}
	}

	for _, r := range answers {
		// A replica that a commit waits for does not count as having everything. If the wait lasts, the replica has
		// stalled.
		peer := s.otherPeers([]string{r.Node})[0]
		if slices.Contains(awaited, nodeAccount(peer)) {
			r.Received = min(r.Received, position-1)
		}
		replicas = append(replicas, r.Replica)
	}
	return position, replicas, nil
}

// replica is the state that a replica has reported.
type replica struct {
	database.Replica
	slave map[string]string // SHOW SLAVE STATUS
}

// queryReplicas queries the peers in parallel over all links, and returns those that replicate from this primary.
func (s *server) queryReplicas(ctx context.Context, primary status, written transactions, peers []database.Peer) (replicas []replica) {
	ctx, cancel := context.WithTimeout(ctx, min(replicaQueryTimeout, process.Remaining(ctx)/2))
	defer cancel()
	answers := make([]*replica, len(peers))
	var queries sync.WaitGroup
	for i, p := range peers {
		ctx, cancelOthers := context.WithCancel(ctx)
		defer cancelOthers()
		var first sync.Once
		for link := range p.Addresses {
			queries.Go(func() {
				r, ok := s.queryReplica(ctx, p.Node, endpoint(p, link, primary.port()), primary, written)
				if !ok {
					return
				}
				r.Node = p.Node
				first.Do(func() {
					answers[i] = &r
					cancelOthers()
				})
			})
		}
	}
	queries.Wait()

	for _, r := range answers {
		if r != nil {
			replicas = append(replicas, *r)
		}
	}
	return replicas
}

// queryReplica returns false unless the server answers, and is a working replica of this primary.
func (s *server) queryReplica(
	ctx context.Context, node string, at netip.AddrPort, primary status, written transactions,
) (r replica, ok bool) {
	c, err := s.connectRemote(ctx, node, at)
	if err != nil {
		return r, false
	}
	defer c.close()
	st, h, err := c.readState(ctx)
	ok = err == nil && st.isStreaming() && st.slave["master_server_id"] == primary.vars["server_id"]
	if !c.maria { // MariaDB's GTIDs show no gaps
		h = h.upToGap(written)
	}
	return replica{database.Replica{Received: h.received(), Applied: h.applied()}, st.slave}, ok
}
