package database

import (
	"context"
	"net"
	"os"

	"haven/cluster/replication"
	"haven/internal/backupstream"
	"haven/internal/diag"
	"haven/internal/process"
)

// ServeBackup answers another node's copy job, if this node has the primary. See backupstream.Serve for the connection.
func (a *Agent) ServeBackup(conn net.Conn) {
	backupstream.Serve(context.Background(), conn, func(unit string) (backupstream.Source, bool) {
		a.mu.Lock()
		d := a.databases[unit]
		a.mu.Unlock()
		if d == nil || d.assignment().Duty != replication.Lead {
			return backupstream.Source{}, false
		}
		return backupstream.Source{Password: d.password(), Answer: d.answerBackup}, true
	})
}

// answerBackup ends the backup when the server is no longer the primary, so that the backup's locks cannot hinder the
// new role.
func (d *database) answerBackup(ctx context.Context, request backupstream.Request, pipe *os.File) error {
	source, ok := d.server().Server.(BackupSource)
	if !ok {
		return diag.New("this kind of server sends its backups directly, not through havend")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for d.assignment().Duty == replication.Lead {
			if process.Pause(ctx, pollInterval) != nil {
				return
			}
		}
		cancel(diag.New("its server is no longer the primary"))
	}()
	return source.AnswerBackup(ctx, request, pipe)
}
