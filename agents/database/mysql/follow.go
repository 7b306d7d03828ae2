package mysql

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"haven/agents/database"
	"haven/agents/database/internal/certificate"
	"haven/agents/database/internal/datadir"
	"haven/internal/diag"
	"haven/internal/process"
)

// source is the primary as seen by a replica.
type source struct {
	database.Peer
	address      netip.AddrPort
	identity     string
	version      string
	serverID     string
	transactions transactions
	account      string // the account that this replica is to use
	tls          bool
	chain        certificate.Chain // verifies the primary; nil only if the primary is unsecured
}

// Follow implements database.Server. No server can be rewound, so Follow returns ErrNeedsCopy for a server that has
// diverged.
func (s *server) Follow(ctx context.Context, primary database.Peer) error {
	if err := s.replicate(ctx, primary); err != nil {
		return err
	}
	s.mirrorEvents(ctx, primary)
	return nil
}

func (s *server) replicate(ctx context.Context, primary database.Peer) error {
	if err := s.withSession(ctx, func(_ *session, st status) error { return s.quiesce(ctx, st) }); err != nil {
		return err
	}
	return s.withSession(ctx, func(c *session, st status) error {
		if err := c.refuseFilters(ctx, st); err != nil {
			return err
		}
		if err := s.dropNamedConnections(ctx, c); err != nil {
			return err
		}
		h, err := c.transactions(ctx, st)
		if err != nil {
			return err
		}
		follows := s.isFollowing(st, h, primary)
		if follows && st.slave["master_user"] != sharedAccount {
			return nil
		}

		from, err := s.queryPrimary(ctx, primary, st.port())
		followsOther := st.isReceiving() && !st.pointsAt(primary) && isHavenAccount(st.slave["master_user"])
		switch {
		case follows && (err != nil || from.account == sharedAccount): // the replica is not yet allowed to acknowledge
			return nil
		case err != nil && followsOther:
			return errors.Join(err, c.stopReceiving(ctx)) // the replica must not acknowledge the commits of a former primary
		case errors.Is(err, syscall.ECONNREFUSED):
			return errors.Join(err, c.stopReceiving(ctx)) // the primary is stopped, and may come back with other data
		case err != nil:
			return err
		}

		err = s.attach(ctx, c, from)
		if errors.Is(err, database.ErrNeedsCopy) || errors.Is(err, database.ErrForeign) {
			return errors.Join(err, c.stopReceiving(ctx))
		}
		return err
	})
}

// isFollowing reports whether the replication runs as attach configured it, and nobody else has written since.
func (s *server) isFollowing(st status, h transactions, primary database.Peer) bool {
	m, connected := s.readLastConnect()
	if !connected || !st.isStreaming() || !st.pointsAt(primary) || st.holdsBack() {
		return false
	}
	hasErrantTransactions := h.executed.countFrom(h.self) > m.OwnTransactions
	return !st.on("rpl_semi_sync_master_enabled") && !hasErrantTransactions && m.LoginDigest == s.loginDigest(s.trustedChain(primary.Node))
}

// holdsBack reports whether somebody has told the replica to apply transactions late, or not at all.
func (st status) holdsBack() bool {
	defaults := map[string]string{
		"sql_delay": "0", "skip_counter": "0", "until_condition": "None",
		"replicate_ignore_server_ids": "", "replicate_do_domain_ids": "", "replicate_ignore_domain_ids": "",
	}
	for name, want := range defaults {
		if value, ok := st.slave[name]; ok && value != want {
			return true
		}
	}
	return false
}

// dropNamedConnections removes MariaDB's connections for multi-source replication. A replica gets all its transactions
// from the primary, and a leftover connection to that server would keep Haven's connection from being made.
func (s *server) dropNamedConnections(ctx context.Context, c *session) error {
	if !c.maria {
		return nil
	}
	connections, err := c.rows(ctx, "show all slaves status")
	for _, connection := range connections {
		name := connection["connection_name"]
		if name == "" {
			continue
		}
		s.Log.Warn("removing a replication connection that Haven has not set up", "connection", name, "host", connection["master_host"])
		if err := errors.Join(c.exec(ctx, "stop slave ?", name), c.exec(ctx, "reset slave ? all", name)); err != nil {
			return err
		}
	}
	return err
}

// loginDigest identifies what a replica needs in order to log in again: the password, and the primary's certificates.
func (s *server) loginDigest(trusted certificate.Chain) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(append([]byte(s.password()), trusted.PEM()...)))
}

func (st status) pointsAt(p database.Peer) bool { return st.pointsAtAny(p, st.slave["master_host"]) }

func (st status) pointsAtAny(p database.Peer, hosts ...string) bool {
	for link := range p.Addresses {
		at := endpoint(p, link, st.port())
		if slices.Contains(hosts, at.Addr().String()) && st.slave["master_port"] == strconv.Itoa(int(at.Port())) {
			return true
		}
	}
	return false
}

// queryPrimary reads the primary's state. It fails if the primary is not promoted yet: that server may still be
// applying transactions, so its state cannot be compared.
func (s *server) queryPrimary(ctx context.Context, primary database.Peer, port uint16) (from source, err error) {
	from = source{Peer: primary, address: endpoint(primary, 0, port), account: sharedAccount}
	c, err := s.connectRemote(ctx, primary.Node, from.address)
	if err != nil {
		return from, diag.Errorf("cannot query the primary on %s: %w", primary.Node, err)
	}
	defer c.close()

	st, h, err := c.readState(ctx)
	if err != nil {
		return from, err
	}
	from.chain = c.trusted
	from.transactions = h
	from.version = c.version
	from.serverID = st.vars["server_id"]
	from.identity, err = c.identity(ctx)
	if err != nil {
		return from, err
	}
	if st.on("read_only") || st.slave != nil || from.identity == "" {
		return from, diag.Errorf("the server on %s is not the primary yet", primary.Node)
	}
	if err := st.checkBinlog(); err != nil {
		return from, diag.Errorf("on %s %w", primary.Node, err)
	}
	if err := c.refuseBinlogFilters(ctx); err != nil {
		return from, diag.Errorf("on %s: %w", primary.Node, err)
	}

	mayAcknowledge, err := c.nodeAccounts(ctx)
	if err != nil {
		return from, err
	}
	if own := nodeAccount(s.self()); slices.Contains(mayAcknowledge, own) {
		from.account = own
	}
	cipher, err := c.variables(ctx, "show session status like 'ssl_cipher'")
	from.tls = cipher["ssl_cipher"] != ""
	return from, err
}

// attach sets up replication from the primary, replacing any earlier setup.
func (s *server) attach(ctx context.Context, c *session, from source) error {
	if err := c.forgetMissingRelayLog(ctx); err != nil {
		return err
	}
	st, h, err := c.readState(ctx)
	if err != nil {
		return err
	}
	if err := s.ensureCompatible(ctx, c, st, h, from); err != nil {
		return err
	}
	acknowledged := s.maxAcknowledged(st, h, from)
	trusted, err := s.saveTrusted(from)
	if err != nil {
		return err
	}

	if err := c.stopReceiving(ctx); err != nil {
		return err
	}
	if _, err := c.awaitApplied(ctx, time.Second); err != nil { // the rest is fetched again
		return err
	}
	if st.on("rpl_semi_sync_master_enabled") { // the server would wait for replicas of its own
		if err := c.disconnectClients(ctx); err != nil {
			return err
		}
		if err := c.run(ctx, "set global rpl_semi_sync_master_enabled = 0"); err != nil {
			return err
		}
	}
	if err := s.ensureAccounts(ctx, c, nil); err != nil {
		return err
	}
	if err := c.adjustServerID(ctx, h, from); err != nil {
		return err
	}

	_, h, err = c.readState(ctx)
	if err != nil {
		return err
	}
	own := max(h.executed.countFrom(h.self), from.transactions.executed.countFrom(h.self))
	record := lastConnect{MaxAcknowledged: max(h.received(), acknowledged), OwnTransactions: own, LoginDigest: s.loginDigest(from.chain)}
	if err := s.saveLastConnect(ctx, record); err != nil {
		return err
	}

	if err := s.withDiskFullGuard(ctx, c, func() error { return c.changeMaster(ctx, from, s.password(), trusted) }); err != nil {
		return err
	}
	return c.awaitStream(ctx, h.applied(), from)
}

// forgetMissingRelayLog lets MySQL replicate again after it could not open its relay log, as when a backup of another
// host was restored. The primary sends those transactions again.
func (c *session) forgetMissingRelayLog(ctx context.Context) error {
	const applierNotInitialized = "13124"
	st, err := c.status(ctx)
	if err != nil || st.slave["last_sql_errno"] != applierNotInitialized {
		return err
	}
	return c.run(ctx, "stop slave", "reset slave")
}

// maxAcknowledged bounds what the server may have acknowledged and no longer has. A replica that only changes its
// account has lost nothing since it last connected. Its bound must not rise: a primary that fails now may never send
// the additional transactions.
func (s *server) maxAcknowledged(st status, h transactions, from source) uint64 {
	m, _ := s.readLastConnect()
	if s.isFollowing(st, h, from.Peer) {
		return m.MaxAcknowledged
	}
	return from.transactions.applied()
}

// withDiskFullGuard runs do, which makes MariaDB create a table's file: setting gtid_slave_pos truncates a table.
//
// If that fails on a full disk, 10.11 leaves a redo log that it cannot recover. After the next crash, however much
// later, the server does not start again ("Missing FILE_CREATE"). So do is not run on a full disk. After an error a
// checkpoint makes such a log obsolete, also if a client's statement failed in this way while the server was the
// primary.
func (s *server) withDiskFullGuard(ctx context.Context, c *session, do func() error) error {
	if !c.maria {
		return do()
	}
	o, err := s.readOptions()
	if err != nil {
		return err
	}
	err = datadir.CheckSpace(o.dataDir())
	if err == nil {
		err = do()
	}
	if err == nil {
		return nil
	}

	checkpointErr := c.run(ctx, "set global innodb_log_checkpoint_now = 1")
	if !hasErrorNumber(checkpointErr, errNoVariable) {
		return errors.Join(err, checkpointErr)
	}
	return err
}

// ensureCompatible returns an error unless the server's transactions are a subset of the primary's. A replica that
// predates Haven gets the primary's identity.
func (s *server) ensureCompatible(ctx context.Context, c *session, st status, h transactions, from source) error {
	identity, err := c.identity(ctx)
	switch {
	case err != nil:
		return err
	case identity == "" && !s.hasFollowed(ctx, st, h, from):
		return diag.Errorf("%w: its data is not a copy of the primary's", database.ErrNeedsCopy)
	case identity != "" && identity != from.identity:
		return database.ErrForeign
	case st.checkBinlog() != nil:
		return st.checkBinlog()
	case st.vars["server_id"] == from.serverID:
		return diag.Errorf("the server has the same server_id as the one on %s; change its server_id and restart it", from.Node)
	}

	// MySQL lists a commit only when its wait is over, so the primary's own transactions are left out of this
	// comparison. The primary itself checks that a replica has no more of those.
	fromPrimary := func(s gtidRange) bool { return s.isFrom(from.transactions.self) }
	local := h.executed.latestPerDomain().union(h.retrieved)
	errant := local.notIn(from.transactions.executed).without(fromPrimary)
	if len(errant) > 0 {
		return c.explainSurplus(ctx, s.Node, errant, st, h, from)
	}
	if err := st.permanentError("sql"); err != nil || identity != "" {
		return err
	}
	return c.setIdentity(ctx, from.identity)
}

// permanentError returns the error that has stopped the thread "io" or "sql", if another attempt would not help.
func (st status) permanentError(thread string) error {
	number := st.slave["last_"+thread+"_errno"]
	permanent := !slices.Contains([]string{"", "0", "1205", "1213", "1317", "1927"}, number) // a lock conflict or a kill is transient
	if thread == "io" {
		permanent = number == "1236" || number == "13114" // the primary does not have what comes next
	}
	if permanent && st.slave["slave_"+thread+"_running"] == "No" {
		return diag.Errorf("%w: replication has stopped with error %s: %s",
			database.ErrNeedsCopy, number, st.slave["last_"+thread+"_error"])
	}
	return nil
}

// adjustServerID lets a former primary fetch its own transactions that Boot has truncated. MariaDB silently skips
// transactions that have the server's own server_id. So until its next start the server gets an ID that none of the
// missing transactions has. The missing transactions may have several of the server's earlier IDs, because a session
// keeps the server_id that it began with.
func (c *session) adjustServerID(ctx context.Context, h transactions, from source) error {
	if !c.maria {
		return nil
	}
	missing := from.transactions.executed.without(func(s gtidRange) bool {
		return slices.ContainsFunc(h.executed, func(o gtidRange) bool { return o.domain == s.domain && o.last >= s.last })
	})
	own, err := strconv.ParseUint(h.self, 10, 32)
	if err != nil {
		return diag.Errorf("read its server_id: %w", err)
	}

	for high := range uint64(256) { // the low bytes keep the ID distinct from the other servers
		id := own ^ (high << 24)
		text := strconv.FormatUint(id, 10)
		if id != 0 && text != from.serverID && missing.countFrom(text) == 0 {
			return c.exec(ctx, "set global server_id = ?", id)
		}
	}
	return diag.Errorf("%w: no unused server_id is available for fetching its own transactions", database.ErrNeedsCopy)
}

// changeMaster makes the server replicate from the primary, from what it has applied. trusted is the result of
// saveTrusted.
func (c *session) changeMaster(ctx context.Context, from source, password, trusted string) error {
	if err := c.run(ctx, "stop slave"); err != nil {
		return err
	}
	position := "master_auto_position = 1, get_master_public_key = 1, master_retry_count = 100000000"
	if c.maria {
		position = "master_use_gtid = slave_pos, do_domain_ids = (), ignore_domain_ids = ()"
		h, err := c.transactions(ctx, status{})
		if err != nil {
			return err
		}
		// To stop, the I/O thread connects to the primary once more. If the primary has lost power, a failover waits
		// for this timeout. And STOP SLAVE interrupts the thread every 2 s, but during its login the thread repeats an
		// interrupted read net_retry_count times. With the default of 10, a primary that fails just then delays the
		// failover by 23 s.
		const statement = "set global gtid_slave_pos = ?, global rpl_semi_sync_slave_kill_conn_timeout = 1, global net_retry_count = 1"
		if err := c.exec(ctx, statement, h.executed.latestPerDomain().String()); err != nil {
			return err
		}
	}

	mayAcknowledge := from.account != sharedAccount
	err := c.exec(ctx, "set global slave_net_timeout = 5, global sql_slave_skip_counter = 0, global rpl_semi_sync_slave_enabled = ?", mayAcknowledge)
	if err != nil {
		return err
	}

	const changeMaster = "change master to master_host = ?, master_port = ?, master_user = ?, master_password = ?, " +
		"master_ssl = ?, master_ssl_ca = ?, master_ssl_verify_server_cert = ?, " +
		"master_connect_retry = 1, master_heartbeat_period = 1, master_delay = 0, ignore_server_ids = (), "
	verifiesAddress := from.chain.Names(from.address.Addr()) // the chain is verified in any case
	err = c.exec(ctx, changeMaster+position,
		from.address.Addr().String(), int(from.address.Port()), from.account, password, from.tls, trusted, verifiesAddress)
	if err != nil {
		return err
	}
	return c.run(ctx, "start slave")
}

// awaitStream waits for the primary to accept or reject the start position, which the primary does only after the
// login.
func (c *session) awaitStream(ctx context.Context, startPosition uint64, from source) error {
	var last status
	_, err := process.Await(ctx, 2*time.Second, func() (bool, error) {
		st, h, err := c.readState(ctx)
		last = st
		arrives := h.received() > startPosition || startPosition == from.transactions.applied()
		done := st.isStreaming() && arrives || !st.isReceiving()
		return done, errors.Join(err, st.permanentError("io"), st.permanentError("sql"))
	})
	if err == nil && !last.isStreaming() {
		return diag.Errorf("replication from %s has not started (I/O error %s, SQL error %s): %s%s",
			from.Node, last.slave["last_io_errno"], last.slave["last_sql_errno"], last.slave["last_io_error"], last.slave["last_sql_error"])
	}
	return err
}

// Rewind implements database.Server. It always fails: Boot has already truncated whatever can be undone.
func (s *server) Rewind(context.Context, database.Peer, string, database.Progress) error {
	return diag.Errorf("%w (%w): committed transactions cannot be undone", database.ErrNeedsCopy, database.ErrUnchanged)
}
