package mysql

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
)

// A replica acknowledges a transaction only as it arrives. A transaction that came over an earlier connection is not
// sent again, so its commit waits although the replica has the transaction. A later write cannot be relied on to
// release the commit: only two group commits fit into the binary log at a time. But when a replica requests the log
// from a file and an offset, the primary treats that as an acknowledgement of everything before that position. So Haven
// makes that request on the replica's behalf.

// waitingCommits returns the number of commits that wait for a replica.
func waitingCommits(semi map[string]string) int {
	n, _ := strconv.Atoi(semi["rpl_semi_sync_master_wait_sessions"])
	return n
}

// acknowledge releases the commits that a replica has received, if none has been released since the semi-sync status
// before was read. Only a replica that may acknowledge counts, and only up to the position that the replica has
// reported. acknowledge returns the accounts that those commits waited for.
func (s *server) acknowledge(ctx context.Context, before map[string]string, replicas []replica) (counted []string, err error) {
	err = s.withSession(ctx, func(c *session, _ status) error {
		const released = "rpl_semi_sync_master_yes_tx"
		now, err := c.semiSyncStatus(ctx)
		if err != nil || waitingCommits(now) == 0 || now[released] != before[released] {
			return err
		}

		counted, err = c.nodeAccounts(ctx)
		var best replica
		for _, r := range replicas {
			mayAcknowledge := slices.Contains(counted, r.slave["master_user"])
			if mayAcknowledge && r.slave["master_log_file"] != "" && r.Received > best.Received {
				best = r
			}
		}
		if err != nil || best.slave == nil {
			return err
		}

		offset, err := strconv.ParseUint(best.slave["read_master_log_pos"], 10, 32)
		if err != nil {
			return err
		}
		return c.requestBinlog(ctx, best.slave["master_log_file"], uint32(offset))
	})
	return counted, err
}

// requestBinlog sends COM_BINLOG_DUMP as a semi-synchronous replica does, and disconnects: the server would respond
// only at the next commit. The driver has no such command, so this writes to the socket. The session must be a local
// one, which has no TLS, and is unusable afterwards.
func (c *session) requestBinlog(ctx context.Context, file string, offset uint32) error {
	const (
		binlogDump  = 0x12
		nonBlocking = 1
		handshake   = "set @rpl_semi_sync_slave = 1, @mariadb_slave_capability = 4, " +
			"@master_binlog_checksum = @@global.binlog_checksum"
	)
	if err := c.run(ctx, handshake); err != nil {
		return err
	}

	command := binary.LittleEndian.AppendUint32([]byte{binlogDump}, offset)
	command = append(command, nonBlocking, 0, 0, 0, 0, 0) // with the server_id 0, which displaces no replica
	command = append(command, file...)
	header := binary.LittleEndian.AppendUint32(nil, uint32(len(command)))
	_, err := c.socket.Write(append(header, command...))
	return errors.Join(err, c.socket.Close())
}
