package mysql

import (
	"context"
	"crypto/rand"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/agents/database"
	"haven/config"
	"haven/internal/process"
)

// Promote implements database.Server. There is no need to wait for a former primary that is still running: no replica
// acknowledges its commits.
func (s *server) Promote(ctx context.Context, waitFor []string, _ bool) error {
	return s.with(ctx, func(c *session, st status) error {
		if err := s.lead(ctx, c, st, waitFor); err != nil {
			return err
		}
		if err := c.run(ctx, "set global read_only = 0"); err != nil {
			return err
		}
		return s.runEvents(ctx, c, st)
	})
}

// runEvents starts the event scheduler if the files ask for it.
func (s *server) runEvents(ctx context.Context, c *session, st status) error {
	o, err := s.options()
	if err != nil || !o.wantsEvents() || st.vars["event_scheduler"] == "DISABLED" {
		return err
	}
	off, _ := c.column(ctx, `select concat(event_schema, '.', event_name) from information_schema.events
		where status not in ('ENABLED', 'DISABLED')`)
	if len(off) > 0 {
		// A replica does not know which of them were enabled on the primary.
		s.Log.Warn("these events came by replication and do not run here; enable them with ALTER EVENT", "events", off)
	}
	return c.run(ctx, "set global event_scheduler = on")
}

// WaitFor implements database.Server.
func (s *server) WaitFor(ctx context.Context, nodes []string) error {
	return s.with(ctx, func(c *session, st status) error {
		if st.on("read_only") {
			return errNoPrimary
		}
		return s.lead(ctx, c, st, nodes)
	})
}

// errNoPrimary keeps a server that has restarted from being taken for a primary without replicas.
var errNoPrimary = errors.New("the server is read-only")

// lead sets up the identity, the accounts and semi-synchronous replication on a promoted or adopted primary.
func (s *server) lead(ctx context.Context, c *session, st status, waitFor []string) error {
	if s.Replication == config.Asynchronous {
		waitFor = nil
	}
	if len(waitFor) == 0 && st.on("rpl_semi_sync_master_enabled") { // first: a waiting commit may lock the accounts
		if err := c.run(ctx, "set global rpl_semi_sync_master_enabled = 0"); err != nil {
			return err
		}
	}
	if st.link != nil {
		if err := s.forgetPrimary(ctx, c); err != nil {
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
	if err := s.keepAccounts(ctx, c, s.others(waitFor)); err != nil {
		return err
	}
	if len(waitFor) == 0 {
		return nil
	}
	return s.holdCommits(ctx, c, st)
}

// others returns the other nodes that have one of these names, or all if there are none.
func (s *server) others(names []string) []database.Peer {
	return slices.DeleteFunc(slices.Clone(s.Peers), func(p database.Peer) bool {
		return p.Node == s.Node || len(names) > 0 && !slices.Contains(names, p.Node)
	})
}

// forgetPrimary removes the replication setup. It first applies the relay log, which RESET SLAVE discards.
func (s *server) forgetPrimary(ctx context.Context, c *session) error {
	if err := c.stopReceiving(ctx); err != nil {
		return err
	}
	applied, err := c.apply(ctx, time.Second)
	if err == nil && !applied { // a reader may hold a lock
		if err := c.hangUp(ctx); err != nil {
			return err
		}
		applied, err = c.apply(ctx, process.Remaining(ctx))
	}
	if err != nil {
		return err
	}
	if !applied {
		return errors.New("the server cannot apply all that it has received; SHOW SLAVE STATUS says why, and RESET SLAVE ALL gives the rest up")
	}
	return c.run(ctx, "stop slave", "reset slave all")
}

// holdCommits makes commits wait for a replica, also if that has been switched off manually.
func (s *server) holdCommits(ctx context.Context, c *session, st status) error {
	if err := st.logs(); err != nil {
		return err
	}

	// At the timeout the server would acknowledge without a replica, so it is set to 31 years.
	settings := []string{"set global rpl_semi_sync_master_timeout = 1000000000000"}
	semi, err := c.semiSync(ctx)
	if err != nil {
		return err
	}
	if semi["rpl_semi_sync_master_status"] != "ON" {
		if st.on("rpl_semi_sync_master_enabled") {
			s.Log.Warn("the server had stopped waiting for its replicas by itself; its commits wait again")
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

	semi, err = c.semiSync(ctx)
	if err == nil && semi["rpl_semi_sync_master_status"] != "ON" {
		return errors.New("the server does not switch semi-synchronous replication on; see its log")
	}
	return err
}

func (c *session) semiSync(ctx context.Context) (map[string]string, error) {
	return c.pairs(ctx, "show global status like 'rpl_semi_sync_master_%'")
}

// askLimit is how long a replica may take to report its position.
const askLimit = time.Second

// Replicas implements database.Server. A primary does not know its replicas' positions, so this queries them.
// It also releases the commits that they have received and will not acknowledge.
func (s *server) Replicas(ctx context.Context) (position uint64, replicas []database.Replica, err error) {
	var st status
	var semi map[string]string
	err = s.with(ctx, func(c *session, now status) error {
		h, err := c.transactions(ctx, now)
		st = now
		position = h.applied()
		if err == nil && st.on("rpl_semi_sync_master_enabled") {
			semi, err = c.semiSync(ctx)
		}
		return err
	})
	if err != nil {
		return 0, nil, err
	}
	if st.on("read_only") {
		return 0, nil, errNoPrimary
	}

	answers := s.replicas(ctx, st, s.others(nil))
	var awaited []string
	if waits(semi) > 0 && position > 0 && len(answers) > 0 {
		awaited, err = s.acknowledge(ctx, semi, answers)
		if err != nil {
			s.Log.Debug("the commits that a replica has received could not be released", "why", err)
		}
	}

	for _, r := range answers {
		// A replica that a commit waits for does not count as having everything. If that lasts, it has stalled.
		peer := s.others([]string{r.Node})[0]
		if slices.Contains(awaited, ownAccount(peer)) {
			r.Received = min(r.Received, position-1)
		}
		replicas = append(replicas, r.Replica)
	}
	return position, replicas, nil
}

func (s *server) position(ctx context.Context) (primary status, position uint64, err error) {
	err = s.with(ctx, func(c *session, st status) error {
		h, err := c.transactions(ctx, st)
		primary = st
		position = h.applied()
		return err
	})
	return primary, position, err
}

// replica is the state that a replica has reported.
type replica struct {
	database.Replica
	link map[string]string // SHOW SLAVE STATUS
}

// replicas queries the peers in parallel over all links, and returns those that replicate from this primary.
func (s *server) replicas(ctx context.Context, primary status, peers []database.Peer) (replicas []replica) {
	ctx, cancel := context.WithTimeout(ctx, min(askLimit, process.Remaining(ctx)/2))
	defer cancel()
	answers := make([]*replica, len(peers))
	var asking sync.WaitGroup
	for i, p := range peers {
		ctx, answered := context.WithCancel(ctx)
		defer answered()
		var first sync.Once
		for link := range p.Addresses {
			asking.Go(func() {
				r, ok := s.ask(ctx, endpoint(p, link, primary.port()), primary)
				if !ok {
					return
				}
				r.Node = p.Node
				first.Do(func() {
					answers[i] = &r
					answered()
				})
			})
		}
	}
	asking.Wait()

	for _, r := range answers {
		if r != nil {
			replicas = append(replicas, *r)
		}
	}
	return replicas
}

// ask returns false unless the server answers, and is a working replica of this primary.
func (s *server) ask(ctx context.Context, at netip.AddrPort, primary status) (r replica, ok bool) {
	c, err := s.visit(ctx, at)
	if err != nil {
		return r, false
	}
	defer c.close()
	st, h, err := c.look(ctx)
	ok = err == nil && st.streams() && st.link["master_server_id"] == primary.vars["server_id"]
	return replica{database.Replica{Received: h.received(), Applied: h.applied()}, st.link}, ok
}
