package postgresql

import (
	"context"
	"strconv"

	"haven/agents/database"
)

// applierSQL lists the processes that a promotion waits for, each with the replay position.
const applierSQL = `select pid, coalesce(pg_last_wal_replay_lsn(), '0/0') - '0/0'::pg_lsn
	from pg_stat_activity where backend_type in ('startup', 'checkpointer')`

// Applier implements database.Server.
func (s *server) Applier(ctx context.Context) (applier database.Applier, err error) {
	c, err := s.connect(ctx)
	if err != nil {
		return applier, err
	}
	defer c.close()
	rows, err := c.rows(ctx, applierSQL)
	for _, r := range rows {
		pid, _ := strconv.Atoi(r[0])
		applier.Threads = append(applier.Threads, pid)
		applier.Position, _ = strconv.ParseUint(r[1], 10, 64)
	}
	return applier, err
}
