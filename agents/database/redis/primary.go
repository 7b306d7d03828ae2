package redis

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"net/netip"
	"os"
	"slices"
	"time"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/process"
)

// A primary fences itself: it refuses writes once no replica has acknowledged for more than maxReplicaLag seconds.
const (
	// A replica acknowledges once a second, and the server counts whole seconds. So 1 would cause spurious refusals.
	maxReplicaLag = 2
	// selfFenceDelay is how long that can take after the last acknowledgement: one more second for the rounding, and
	// one until the server checks.
	selfFenceDelay = (maxReplicaLag+2)*time.Second + 250*time.Millisecond
)

// drainTimeout is the longest wait for the replicas at a demotion. Tests allow more.
var drainTimeout = 3 * time.Second

// The accounts that the servers have for each other. Neither can run a command on a key.
const (
	infoUser    = "haven"
	replicaUser = "haven-replica"
)

func aclSetUser(user, password string, commands ...string) []string {
	passwordHash := fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
	return append([]string{"ACL", "SETUSER", user, "on", "resetpass", passwordHash, "-@all"}, commands...)
}

// replicaPassword is valid for one run of the primary. A replica reconnects by itself, and would
// otherwise drop its data for whatever a restarted primary has, before Follow has compared the two.
func (s *server) replicaPassword(primary info) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(s.Password()+primary["run_id"])))
}

// Promote implements database.Server.
func (s *server) Promote(ctx context.Context, waitFor []string, contested bool) error {
	return s.withClient(ctx, func(c *client, i info) error {
		if contested && !i.isPrimary() {
			if err := process.Pause(ctx, selfFenceDelay); err != nil {
				return diag.Errorf("the former primary may still accept writes for %s: %w", selfFenceDelay, err)
			}
		}
		if err := s.configurePrimary(c, i, waitFor); err != nil {
			return err
		}
		return c.do([]string{"REPLICAOF", "NO", "ONE"})
	})
}

// WaitFor implements database.Server. Writes do not wait: they are refused while no replica answers.
func (s *server) WaitFor(ctx context.Context, nodes []string) error {
	return s.withClient(ctx, func(c *client, i info) error { return s.configurePrimary(c, i, nodes) })
}

func (s *server) configurePrimary(c *client, i info, waitFor []string) error {
	s.saveHistory(ownHistory)
	if !s.hasBeenPrimary(i) {
		// If this fails the server counts as restarted, which is safe.
		_ = os.WriteFile(s.primaryRunFile(), []byte(i["run_id"]), 0o600)
	}
	return c.do(
		configSet("min-replicas-max-lag", maxReplicaLag),
		configSet("min-replicas-to-write", min(len(waitFor), 1)),
		configSet("repl-backlog-ttl", 0), // without its backlog a primary stops counting, and forgets its history
		aclSetUser(infoUser, s.Password(), "+info"),
		aclSetUser(replicaUser, s.replicaPassword(i), "+psync", "+replconf", "+ping"),
	)
}

// Replicas implements database.Server. It omits an unresponsive replica a second before the primary fences itself, so
// that the cluster can let the primary continue without it before a write is refused.
func (s *server) Replicas(ctx context.Context) (position uint64, replicas []database.Replica, err error) {
	err = s.withClient(ctx, func(_ *client, i info) error {
		position = i.offset()
		replicas = s.connectedReplicas(i, maxReplicaLag-1)
		return nil
	})
	return position, replicas, err
}

// connectedReplicas returns the replicas whose last acknowledgement is at most maxLag seconds old.
func (s *server) connectedReplicas(i info, maxLag uint64) (replicas []database.Replica) {
	for n := range min(i.number("connected_slaves"), uint64(len(i))) {
		r := parseFields(i[fmt.Sprint("slave", n)], ",", "=")
		address, _ := netip.ParseAddr(r["ip"])
		at := slices.IndexFunc(s.Peers, func(p database.Peer) bool {
			return p.Node != s.Node && slices.Contains(p.Addresses, address)
		})
		if at >= 0 && r["state"] == "online" && r.number("lag") <= maxLag {
			offset := r.number("offset")
			replicas = append(replicas, database.Replica{Node: s.Peers[at].Node, Received: offset, Applied: offset})
		}
	}
	return replicas
}

// Demote implements database.Server. The server keeps its data in memory and its history, so that it follows its
// successor without a new copy.
func (s *server) Demote(ctx context.Context, drain []string) error {
	return s.withClient(ctx, func(c *client, i info) error {
		if !i.isPrimary() {
			return c.do(replicaOf(noPrimary))
		}
		// Some versions disconnect their replicas when they become a replica, so drain first.
		if err := c.do([]string{"CLIENT", "PAUSE", fmt.Sprint(2 * drainTimeout.Milliseconds()), "WRITE"}); err != nil {
			return err
		}
		s.drain(ctx, c, drain)
		return c.do(replicaOf(noPrimary), []string{"CLIENT", "UNPAUSE"})
	})
}

// drain waits until the nodes that are connected have every write.
func (s *server) drain(ctx context.Context, c *client, nodes []string) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for _, node := range nodes {
		ok, _ := process.Await(ctx, drainTimeout, func() (bool, error) { return s.isDrained(ctx, c, node), nil })
		if !ok {
			s.Log.Warn("a replica has not received the last writes in time", "replica", node)
			return
		}
	}
}

// isDrained reports whether there is nothing to wait for. It also queries the replica directly, because that
// acknowledges only once a second.
func (s *server) isDrained(ctx context.Context, c *client, node string) bool {
	own, err := c.info()
	if err != nil {
		return true
	}
	connected := s.connectedReplicas(own, math.MaxUint64)
	at := slices.IndexFunc(connected, func(r database.Replica) bool { return r.Node == node })
	if at < 0 || connected[at].Received >= own.offset() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout/10)
	defer cancel()
	other, err := s.remoteInfo(ctx, endpoint(s.peer(node), own))
	return err == nil && own.isPrefixOf(other)
}
