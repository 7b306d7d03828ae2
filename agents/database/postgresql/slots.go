package postgresql

import (
	"context"
	"sync"
	"time"

	"haven/cluster/replication"
	"haven/internal/fileproxy"
	"haven/internal/phrase"
	"haven/problem"
)

// A slot keeps WAL until its consumer has confirmed that WAL. The consumer follows the virtual IP to the new primary,
// and the slot stays behind.

// How long a slot may be unused until it is reported. A consumer that restarts or polls stays below these limits.
const (
	standbySlotGrace = 15 * time.Second // on a standby, where few consumers belong
	growingSlotGrace = 30 * time.Second // on a primary, if the slot retains growingSlotBytes
	primarySlotGrace = 10 * time.Minute // on a primary otherwise

	growingSlotBytes = 64 << 20
	// maxSlotFindings leaves room in a report for other findings. The rest appear when these are dropped.
	maxSlotFindings = 4
)

// slot is a row of pg_replication_slots.
type slot struct {
	name     string
	active   bool
	position string // changes whenever its consumer confirms something
	retained uint64 // bytes of WAL
	standby  bool   // the server is a standby
}

// slotWatch measures how long slots have been unused. The server tells that only from version 17 on, and only since its
// start. A new daemon begins again, which merely delays a finding. It is safe for concurrent use.
type slotWatch struct {
	mu    sync.Mutex
	since map[string]unusedSlot
}

type unusedSlot struct {
	position string
	since    time.Time
}

// observe returns for how long each of the slots has been inactive without advancing.
func (w *slotWatch) observe(now time.Time, slots []slot) map[string]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	current := map[string]unusedSlot{}
	unused := map[string]time.Duration{}
	for _, s := range slots {
		if s.active {
			continue
		}
		last, known := w.since[s.name]
		if !known || last.position != s.position {
			last = unusedSlot{position: s.position, since: now}
		}
		current[s.name] = last
		unused[s.name] = now.Sub(last.since)
	}
	w.since = current
	return unused
}

// problem says what is wrong with a slot, if anything. free is the room on the disk of pg_wal, in bytes.
func (s slot) problem(unused time.Duration, free uint64) string {
	abandoned := unused > primarySlotGrace || unused > growingSlotGrace && s.retained >= growingSlotBytes
	switch {
	case s.standby && unused > standbySlotGrace:
		return "replication slot " + s.name + " is left over on this replica: it has no consumer, and can retain WAL until the disk is full"
	case abandoned:
		return "replication slot " + s.name + " has no consumer, and can retain WAL until the disk is full"
	case s.retained >= growingSlotBytes && s.retained > free:
		return "replication slot " + s.name + " retains more WAL than the disk has free space"
	}
	return ""
}

// inspectSlots reports the slots that threaten to fill the disk. It leaves out those that the server synchronizes from
// its primary.
func (s *server) inspectSlots(ctx context.Context, c *session) ([]problem.Problem, error) {
	rows, err := c.rows(ctx, `select slot_name, active, concat(restart_lsn, ' ', confirmed_flush_lsn),
		case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_lsn() end - restart_lsn,
		pg_is_in_recovery(), current_setting('port')
		from pg_replication_slots s
		where not temporary and not (pg_is_in_recovery() and to_jsonb(s) @> '{"synced": true}') order by slot_name`)
	if err != nil {
		return nil, err
	}
	var slots []slot
	for _, r := range rows {
		slots = append(slots, slot{name: r[0], active: r.isTrue(1), position: r[2], retained: r.number(3), standby: r.isTrue(4)})
	}
	unused := s.slots.observe(time.Now(), slots)
	if len(slots) == 0 {
		return nil, nil
	}
	disk, err := fileproxy.Statfs(c.dataPath("pg_wal"))
	if err != nil {
		return nil, err
	}

	var findings []problem.Problem
	for i, one := range slots {
		text := one.problem(unused[one.name], disk.Bavail*uint64(disk.Bsize))
		if text == "" || len(findings) == maxSlotFindings {
			continue
		}
		// Slot names have only lowercase letters, digits and underscores.
		fix := phrase.Shell("runuser", "-u", c.owner.Name, "--", "psql", "-p", rows[i][5], "-c", "select pg_drop_replication_slot('"+one.name+"')")
		if !one.standby || one.active {
			fix = "get its consumer to catch up, or, if none needs the slot, run " + fix
		}
		findings = append(findings, problem.Problem{
			Code:     replication.Advisory,
			Part:     "slot/" + one.name,
			Headline: "a replication slot is retaining WAL",
			Cause:    text,
			Fix:      fix,
		})
	}
	return findings, nil
}
