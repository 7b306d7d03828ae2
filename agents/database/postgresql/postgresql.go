// Package postgresql is the dialect of package database for PostgreSQL 13 and later.
//
// Every start of the server is that of a standby, because standby.signal stays in the data directory, also on
// the primary. What a server follows and what its commits wait for is in one file of Haven's (role.go).
package postgresql

import (
	"context"
	"sync/atomic"

	"haven/agents/database"
	"haven/cluster/replication"
)

// Dialect is the default for the units of Debian (postgresql@15-main), Red Hat (postgresql) and postgresql.org's RPMs
// (postgresql-16). The name says nothing of the server's files: see locate.
var Dialect = database.Dialect{
	// At the end of its WAL a standby rereads the last pages every 5 s.
	IdleBytes: 2 << 20,
	Units:     []string{"postgresql@*", "postgresql", "postgresql-[0-9]*"},
	Open:      func(i database.Instance) database.Server { return &server{Instance: i} },
}

type server struct {
	database.Instance
	extensions extensionWatch
	// port is the port of the running server, or else the last configured port. The port is remembered because a copy
	// removes settings that are in the data directory.
	port  atomic.Uint32
	saved atomic.Pointer[placement] // the last placement that savePlacement has seen in its file
	// verifiedReceiver is the PID of the WAL receiver whose history has last been compared with the primary's.
	verifiedReceiver atomic.Int64
	// hungArchiver is the PID of the archiver that has last exceeded archiverTimeout.
	hungArchiver atomic.Int64
	hbaFailure   atomic.Pointer[error] // the result of the last attempt to update pg_hba.conf

	cached      atomic.Pointer[session] // see session_cache.go
	roleChanges atomic.Int64            // counts the calls of saveRole

	slots        slotWatch
	primarySlots primarySlots
}

// emptySQL is true if nobody has created a database or a relation. Lower OIDs belong to initdb (FirstNormalObjectId).
const emptySQL = "not exists (select from pg_database where oid >= 16384) and not exists (select from pg_class where oid >= 16384)"

// Observe implements database.Server.
func (s *server) Observe(ctx context.Context) (database.State, error) {
	c, err := s.sessionForObserve(ctx)
	if err != nil {
		return database.State{}, err
	}
	defer s.returnSession(ctx, c)
	_ = s.savePlacement(c.layout) // the next call retries, and a copy reports the error
	r, err := c.row(ctx, `select pg_is_in_recovery(), exists (select from pg_stat_wal_receiver where status = 'streaming'),
		current_setting('server_version_num')::int / 10000, (pg_control_system()).system_identifier, current_setting('port'),
		`+emptySQL)
	if err == nil && r.isTrue(0) {
		err = c.checkNotRestoring(ctx)
	}
	if err != nil {
		return database.State{}, err
	}
	c.onPrimary = !r.isTrue(0)
	state := database.State{
		Engine:   "PostgreSQL " + r[2],
		Role:     replication.RoleDetached,
		Identity: r[3],
		Empty:    r.isTrue(5),
		Port:     uint16(r.number(4)),

		Standalone: c.isStandalone(),
	}
	switch {
	case !r.isTrue(0):
		state.Role = replication.RolePrimary
	case r.isTrue(1):
		state.Role = replication.RoleReplica
	}
	return state, nil
}
