package postgresql

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// From version 17 on, a standby can synchronize the primary's logical slots that have failover = true (PostgreSQL,
// "Replication Slot Synchronization"). For that, the standby needs a physical slot and hot_standby_feedback, which hold
// back WAL and vacuum on the primary. So Haven sets this up only while there is a failover slot.

const (
	minSlotSyncVersion = 17
	// ownSlotPrefix begins the names of the physical slots that Haven creates and drops.
	ownSlotPrefix = "haven_"
	// idleSlotCheckInterval is how often a replica that cannot synchronize slots asks whether the primary has any.
	idleSlotCheckInterval = 20 * time.Second

	isOwnSlotSQL      = "slot_type = 'physical' and starts_with(slot_name, '" + ownSlotPrefix + "')"
	isFailoverSlotSQL = "failover and not temporary and invalidation_reason is null"
)

// slotRole is the part of a role that serves failover slots. The zero value sets nothing but primary_slot_name.
type slotRole struct {
	own     string // a replica's primary_slot_name
	sync    bool   // a replica's sync_replication_slots
	awaited string // a primary's synchronized_standby_slots
}

// slotRoleSQL selects the slotRole that is in effect. An operator's own values count only where Haven overrides them.
const slotRoleSQL = `current_setting('primary_slot_name'),
	current_setting('primary_slot_name') <> '' and current_setting('sync_replication_slots', true) = 'on',
	substring(current_setting('synchronized_standby_slots', true) from '^` + ownSlotPrefix + `.*')`

func parseSlotRole(r row) slotRole { return slotRole{own: r[0], sync: r.isTrue(1), awaited: r[2]} }

// addTo adds the role's settings. An older server would reject the names of these settings, but never gets such a role.
func (r slotRole) addTo(settings map[string]string) map[string]string {
	settings["primary_slot_name"] = r.own
	if r.own != "" {
		settings["hot_standby_feedback"] = "on"
		settings["sync_replication_slots"] = strconv.FormatBool(r.sync)
	}
	if r.awaited != "" {
		settings["synchronized_standby_slots"] = r.awaited
	}
	return settings
}

var notInSlotName = database.LazyRegexp(`[^a-z0-9_]`)

// ownSlotName returns the name of a node's physical slot. A hash tells nodes apart whose names had to be changed.
func ownSlotName(node string) string {
	name := notInSlotName().ReplaceAllString(strings.ToLower(node), "_")
	if name != node || len(name) > 48 {
		return fmt.Sprintf("%s%.48s_%.4x", ownSlotPrefix, name, sha256.Sum256([]byte(node)))
	}
	return ownSlotPrefix + name
}

func (c *session) supportsSlotSync() bool {
	var major int
	_, _ = fmt.Sscanf(c.conn.ParameterStatus("server_version"), "%d", &major) // 0 if the version is unknown
	return major >= minSlotSyncVersion
}

// slotNames returns the names of the slots that meet an SQL condition, sorted.
func (c *session) slotNames(ctx context.Context, condition string) (names []string, err error) {
	rows, err := c.rows(ctx, "select slot_name from pg_replication_slots where "+condition+" order by 1")
	for _, r := range rows {
		names = append(names, r[0])
	}
	return names, err
}

// dropSlots drops the inactive slots that meet an SQL condition.
func (c *session) dropSlots(ctx context.Context, condition string) error {
	_, err := c.rows(ctx, "select pg_drop_replication_slot(slot_name) from pg_replication_slots where not active and ("+condition+")")
	return err
}

// ensureOwnSlot creates a node's physical slot on a primary, unless it exists.
func (c *session) ensureOwnSlot(ctx context.Context, node string) error {
	_, err := c.rows(ctx, fmt.Sprintf(`select pg_create_physical_replication_slot(%[1]s, true)
		where not exists (select from pg_replication_slots where slot_name = %[1]s)`, quoteLiteral(ownSlotName(node))))
	return err
}

// primarySlotRole makes the consumers of failover slots wait for the replicas that may take over, so that no consumer
// is ever ahead of the next primary. The consumers are released together with the commits, when the cluster gives up on
// a replica.
func (c *session) primarySlotRole(ctx context.Context, nodes []string) (slotRole, error) {
	if !c.supportsSlotSync() || len(nodes) == 0 {
		return slotRole{}, nil
	}
	failoverSlots, err := c.slotNames(ctx, isFailoverSlotSQL)
	if err != nil || len(failoverSlots) == 0 {
		return slotRole{}, err
	}
	var names []string
	for _, node := range nodes {
		_ = c.ensureOwnSlot(ctx, node) // commits must not depend on the slot; the replica fails too, and reports that
		names = append(names, ownSlotName(node))
	}
	// A missing or invalid slot would block the consumers forever.
	names, err = c.slotNames(ctx, "invalidation_reason is null and slot_name = any("+quoteArray(names)+")")
	return slotRole{awaited: strings.Join(names, ",")}, err
}

// tendPrimarySlots drops the physical slots of replicas that are gone or no longer need one. A replica that has just
// created its slot has ten seconds to connect.
func (c *session) tendPrimarySlots(ctx context.Context) error {
	if !c.supportsSlotSync() {
		return nil
	}
	err := c.dropSlots(ctx, isOwnSlotSQL+` and inactive_since < now() - interval '10 seconds'
		and slot_name <> all(string_to_array(current_setting('synchronized_standby_slots'), ','))`)
	if err != nil {
		return err
	}
	needsGrant, err := c.queryBool(ctx, `exists (select from pg_replication_slots where failover)
		and not has_function_privilege('`+account+`', 'pg_log_standby_snapshot()', 'execute')`)
	if needsGrant {
		_, err = c.rows(ctx, "grant execute on function pg_log_standby_snapshot() to "+account) // see replicaSlotRole
	}
	return err
}

// primarySlots remembers the failover slots that a replica last saw on its primary. It is safe for concurrent use.
type primarySlots struct {
	mu     sync.Mutex
	names  []string
	seenAt time.Time
}

func (p *primarySlots) set(names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = names
	p.seenAt = time.Now()
}

func (p *primarySlots) get() (names []string, seenAt time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.names, p.seenAt
}

func (c *session) hasLogicalWAL(ctx context.Context) (bool, error) {
	return c.queryBool(ctx, "current_setting('wal_level') = 'logical'")
}

// replicaSlotRole prepares both servers for the synchronization of the primary's failover slots, and returns the
// replica's synchronization settings.
func (s *server) replicaSlotRole(ctx context.Context, c *session, primary database.Peer) (slotRole, error) {
	if !c.supportsSlotSync() {
		return slotRole{}, nil
	}
	up, err := s.connectTo(ctx, primary, false)
	if err != nil {
		return slotRole{}, err
	}
	defer up.close()
	wanted, err := up.slotNames(ctx, isFailoverSlotSQL)
	if err != nil {
		return slotRole{}, err
	}
	s.primarySlots.set(wanted)

	// A former primary has its replicas' slots, and the originals of the failover slots. The server would not replace
	// the originals, and would stop synchronizing all other slots too.
	if err := c.dropSlots(ctx, isOwnSlotSQL+" or not synced and failover and slot_name = any("+quoteArray(wanted)+")"); err != nil {
		return slotRole{}, err
	}
	// Only the synchronization can drop a synchronized slot, so synchronization continues until the last such slot is
	// gone.
	synchronized, err := c.slotNames(ctx, "synced")
	if err != nil || len(wanted)+len(synchronized) == 0 {
		return slotRole{}, err
	}
	if err := up.ensureOwnSlot(ctx, s.Node); err != nil {
		return slotRole{}, diag.Errorf("cannot create a physical slot on %s: %w", primary.Node, err)
	}

	// A new copy of a slot is usable once the consumer has passed a snapshot record, which an idle primary never writes.
	pending, err := c.slotNames(ctx, "synced and temporary")
	if len(pending) > 0 {
		_, _ = up.rows(ctx, `select pg_log_standby_snapshot()
			where exists (select from pg_replication_slots where active and slot_name = any(`+quoteArray(pending)+`))`) // only a speedup
	}
	// Without logical WAL the replica still uses its physical slot, because the primary's consumers wait for that slot.
	logical, levelErr := c.hasLogicalWAL(ctx)
	return slotRole{own: ownSlotName(s.Node), sync: logical}, errors.Join(err, levelErr)
}

// tendReplicaSlots starts or ends the synchronization on a streaming replica. The server then reconnects at once.
func (s *server) tendReplicaSlots(ctx context.Context, c *session, primary database.Peer) error {
	if !c.supportsSlotSync() {
		return nil
	}
	logical, err := c.hasLogicalWAL(ctx)
	_, seenAt := s.primarySlots.get()
	if err != nil || !logical && time.Since(seenAt) < idleSlotCheckInterval {
		return err
	}
	slots, err := s.replicaSlotRole(ctx, c, primary)
	if err != nil {
		return err
	}
	current, _, err := c.role(ctx)
	if err != nil || current.slots == slots {
		return err
	}
	current.slots = slots
	return s.applyRole(ctx, c, current)
}

// stopSlotSync ends a detached standby's slot synchronization worker. A worker that is waiting for a dead primary
// ignores the reload, and the promotion would wait for the worker.
func (c *session) stopSlotSync(ctx context.Context) error {
	if !c.supportsSlotSync() {
		return nil
	}
	_, err := c.rows(ctx, "select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'slotsync worker'")
	return err
}

// inspectFailoverSlots reports the primary's failover slots that a promotion of this replica would lose.
func (s *server) inspectFailoverSlots(ctx context.Context, c *session) ([]problem.Problem, error) {
	wanted, _ := s.primarySlots.get()
	if len(wanted) == 0 || !c.supportsSlotSync() {
		return nil, nil
	}
	r, err := c.row(ctx, "select pg_is_in_recovery(), current_setting('wal_level') = 'logical'")
	if err != nil || !r.isTrue(0) {
		return nil, err
	}
	ready, err := c.slotNames(ctx, isFailoverSlotSQL)
	if err != nil {
		return nil, err
	}
	pending, err := c.slotNames(ctx, "synced and temporary")
	if err != nil {
		return nil, err
	}

	var findings []problem.Problem
	for _, name := range wanted {
		if slices.Contains(ready, name) || len(findings) == maxSlotFindings {
			continue
		}
		fix := "wait a minute; if this remains, see PostgreSQL's log, and check that max_replication_slots has room on all nodes"
		switch {
		case !r.isTrue(1):
			fix = "set wal_level = logical, and restart the server"
		case slices.Contains(pending, name):
			fix = "make sure that the slot's consumer is running; the slot is synchronized once it has caught up"
		}
		findings = append(findings, problem.Problem{
			Code:     replication.Advisory,
			Part:     "failover-slot/" + name,
			Headline: "a failover slot is not synchronized",
			Cause:    "failover slot " + name + " is not synchronized to this replica yet, so a failover or move would lose it",
			Fix:      fix,
		})
	}
	return findings, nil
}
