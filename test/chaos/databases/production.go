package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
)

// dbaScripts make the servers production-like. The engine's script is the command dba on every host. Its
// first argument is the task:
//
//	configure         TLS only, passwords, a tablespace, the transaction log on logVolume, and archiving
//	populate MB       the application's account and tables, with at least that much data; leaves the server stopped
//	                  The tables with sample values are in the SQL files.
//	size              prints the size of the data in bytes
//	check_access      fails if a TCP connection can avoid TLS, or SCRAM on PostgreSQL
//	back_up           replaces the backup on backupVolume
//	wipe_data         empties the data directory
//	wipe_all          also empties the tablespace and the transaction log
//	restore_replica   stops the server, and restores the backup
//	restore_primary   also rolls it forward to the last commit, and leaves it running
//
// An engine with an archive also has:
//
//	flush_archive     waits until the primary has archived all commits
//	roll_forward      restores the backup on a host without a server, and replays the archive
//
//go:embed dba
var dbaScripts embed.FS

// Each node has its own disks for the transaction log and the tablespace. All hosts share the one for backups.
const (
	logVolume        = "/srv/log"
	tablespaceVolume = "/srv/space"
	backupVolume     = "/srv/backup"
)

// provision configures the nodes' servers, and creates the data on the first. No server runs afterwards.
func (s *site) provision(ctx context.Context) error {
	script, err := dbaScripts.ReadFile("dba/" + s.engine.name + ".sh")
	if err != nil {
		return err
	}
	for _, host := range s.Hosts() {
		if err := s.Container(host).Put(ctx, "/usr/local/bin/dba", []byte(s.translate(string(script))), 0o755); err != nil {
			return err
		}
	}
	for _, name := range []string{"samples-mysql.sql", "samples-postgresql.sql"} {
		samples, err := dbaScripts.ReadFile("dba/" + name)
		if err != nil {
			return err
		}
		if err := s.Container(s.Nodes[0]).Put(ctx, "/usr/local/share/"+name, samples, 0o644); err != nil {
			return err
		}
	}
	if err := s.runOnAll(ctx, s.Nodes, "dba configure"); err != nil {
		return err
	}
	return s.run(ctx, s.Nodes[0], fmt.Sprint("dba populate ", s.size))
}

// measureSize returns the size of the primary's data in MB. Less than was requested is an error.
func (s *site) measureSize(ctx context.Context) (int, error) {
	out, err := s.output(ctx, s.primary.node, "dba size")
	if err != nil {
		return 0, err
	}
	bytes, err := strconv.ParseInt(out, 10, 64)
	size := int(bytes >> 20)
	if err == nil && size < s.size {
		err = fmt.Errorf("the database has only %d of %d MB", size, s.size)
	}
	return size, err
}

// backUp replaces the backup. A snapshot freezes the server, so it is taken on a replica.
func (s *site) backUp(ctx context.Context) error {
	node := s.primary.node
	if !s.engine.archives {
		node = without(s.Nodes, node)[0]
	}
	if err := s.run(ctx, node, "dba back_up"); err != nil {
		return err
	}
	err := s.awaitHealthy(ctx)
	return err
}

// finalAudit stops the writers, and compares all data of all servers. With an archive, it also restores the backup on
// the client's host and rolls it forward. It returns what it has verified.
func (s *site) finalAudit(ctx context.Context) (string, error) {
	s.since = time.Now()
	s.client.stopWriters()
	if err := s.runOnAll(ctx, s.Nodes, "dba check_access"); err != nil {
		return "", err
	}
	for _, node := range without(s.Nodes, s.primary.node) {
		if err := s.await(ctx, func() error { return s.compareChecksums(ctx, node) }); err != nil {
			return "", err
		}
	}
	const verified = "all servers have the same data"
	if !s.engine.archives {
		return verified, nil
	}

	begin := time.Now()
	if err := s.rollForward(ctx); err != nil {
		return "", fmt.Errorf("the backup from before the first fault, rolled forward through the archive: %w", err)
	}
	return fmt.Sprintf("%s; the backup from before the first fault, rolled forward through the archive in %.0f s, has every acknowledged row",
		verified, time.Since(begin).Seconds()), nil
}

func (s *site) rollForward(ctx context.Context) error {
	if err := s.run(ctx, s.primary.node, "dba flush_archive"); err != nil {
		return err
	}
	if err := s.run(ctx, clientHost, "dba roll_forward"); err != nil {
		return err
	}
	rows, err := s.client.rows(ctx, clientHost)
	if err != nil {
		return err
	}
	if lost := missingWrites(s.client.ledger.since(time.Time{}), rows); len(lost) > 0 {
		return fmt.Errorf("it %s", describeLoss(lost))
	}
	return errors.Join(checkNoDuplicates(clientHost, rows), s.compareChecksums(ctx, clientHost))
}

// compareChecksums checks that a host's server has the primary's data.
func (s *site) compareChecksums(ctx context.Context, host string) error {
	got, err := s.client.query(ctx, host, s.engine.checksums, waitTimeout)
	if err != nil {
		return err
	}
	want, err := s.client.query(ctx, s.primary.node, s.engine.checksums, waitTimeout)
	if err == nil && !slices.Equal(got, want) {
		err = fmt.Errorf("the tables' checksums are %v on %s, but %v on the primary on %s", got, host, want, s.primary.node)
	}
	return err
}
