package postgresql

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"haven/agents/database"
	"haven/agents/database/postgresql/internal/pgconf"
	"haven/internal/diag"
	"haven/internal/fileproxy"
)

// role is what Haven sets in a running server.
type role struct {
	conninfo string // primary_conninfo
	standbys string // synchronous_standby_names
	slots    slotRole
	// usesArchive leaves restore_command in effect. Otherwise a standby would fetch WAL and timelines that Haven has not
	// compared with the primary's, and its position could change during an election.
	usesArchive bool
}

// noStandby is a value of synchronous_standby_names that makes commits wait forever. Every standby has this value, so a
// standby that is promoted manually acknowledges nothing. The value also sets the flag in shared memory that makes
// commits wait long before a promotion; that flag cannot be checked on a standby.
const noStandby = `"(none)"`

var (
	detachedRole = role{standbys: noStandby}
	archiveRole  = role{standbys: noStandby, usesArchive: true}
)

const (
	roleFile = "conf.d/zz-haven.conf"
	// passwordFile has the password while the server follows. In primary_conninfo the password would reach the log at
	// each reload.
	passwordFile = "haven.pgpass"
)

// standbyName returns the application_name of a node's replica. The server would truncate the name after 63 bytes.
func standbyName(node string) string {
	if len(node) > 63 {
		return fmt.Sprintf("%.46s-%.8x", node, sha256.Sum256([]byte(node)))
	}
	return node
}

func standbyNames(nodes []string) (names []string) {
	for _, node := range nodes {
		names = append(names, standbyName(node))
	}
	return names
}

// primaryRole returns the role of a primary whose commits wait for any one of these nodes. It leaves restore_command in
// effect for an operator's restore.
func primaryRole(nodes []string) role {
	if len(nodes) == 0 {
		return role{usesArchive: true}
	}
	return role{usesArchive: true, standbys: `ANY 1 ("` + strings.Join(standbyNames(nodes), `", "`) + `")`}
}

// replicaRole returns the role of a replica with this application_name. The primary drops the replica after ten silent
// seconds. Only the synchronization of slots uses dbname.
func (s *server) replicaRole(l *layout, primary database.Peer, name string) role {
	conninfo := fmt.Sprintf("%s dbname=postgres application_name='%s' passfile='%s' options='-c wal_sender_timeout=10s'",
		s.conninfo(primary), name, l.configPath(passwordFile))
	return role{conninfo: conninfo, standbys: noStandby}
}

// settings returns all settings that Haven manages. They include those that an earlier setup may have left, and that
// would break a failover. set is what the server's files have now.
func (r role) settings(set pgconf.Settings) map[string]string {
	retry := "5s" // each attempt makes a line in the log
	if r.conninfo != "" {
		retry = "500ms"
	}
	own := map[string]string{
		usesArchiveSetting:            strconv.FormatBool(r.usesArchive),
		"primary_conninfo":            r.conninfo,
		"synchronous_standby_names":   r.standbys,
		"wal_retrieve_retry_interval": retry,
		"hot_standby":                 "on",
		"recovery_min_apply_delay":    "0",
		"recovery_target_timeline":    "latest",
	}
	for _, name := range r.clearedSettings(set) {
		own[name] = ""
	}
	return r.slots.addTo(own)
}

// usesArchiveSetting is a custom setting that shows role.usesArchive to a session.
const usesArchiveSetting = "haven.uses_archive"

// writeStandbySignal makes the next start of the server that of a standby. A running primary does not look at the file.
func (l *layout) writeStandbySignal() error { return l.owner.Write(l.dataPath("standby.signal"), "") }

// saveRole puts a role into the server's files.
func (s *server) saveRole(l *layout, r role) error {
	err := s.writeRoleFiles(l, r)
	changes := s.roleChanges.Add(1)
	if err != nil {
		return diag.Errorf("cannot write the settings of PostgreSQL: %w", err)
	}
	l.roleChanges = changes // writeRoleFiles has read the settings again
	return nil
}

// standaloneSetting is a custom setting that keeps the result of isStandalone while the server is detached.
const standaloneSetting = "haven.standalone"

// isStandalone implements replication.Report.Standalone. The server's own files show that only until Haven gives the
// server a role.
func (l *layout) isStandalone() bool {
	if hasRole := l.settings[usesArchiveSetting].Value != ""; hasRole {
		return l.settings.On(standaloneSetting)
	}
	isStandby := exists(l.dataPath("standby.signal")) && l.settings["primary_conninfo"].Value != ""
	return !isStandby
}

func (s *server) writeRoleFiles(l *layout, r role) error {
	own := r.settings(l.settings)
	isDetached := r.conninfo == "" && r.standbys == noStandby
	if isDetached && l.isStandalone() {
		own[standaloneSetting] = "on"
	}
	if isDetached && l.mayHaveCommittedAlone() {
		own[committedAloneSetting] = "on"
	}
	err := errors.Join(l.writeStandbySignal(), l.owner.Remove(l.dataPath("recovery.signal")))
	if err != nil {
		return err
	}
	if r.conninfo == "" {
		err = l.owner.Remove(l.configPath(passwordFile))
	} else {
		err = l.owner.Write(l.configPath(passwordFile), "*:*:*:"+account+":"+s.Password()+"\n")
	}
	if err != nil {
		return err
	}

	text := "# Haven writes this file whenever the role of this server changes. Do not edit or copy it.\n"
	for _, name := range slices.Sorted(maps.Keys(own)) {
		text += pgconf.FormatLine(name, own[name]) + "\n"
	}
	if err := l.owner.Write(l.configPath(roleFile), text); err != nil {
		return err
	}
	return s.ensurePrecedence(l, r, own)
}

// ensurePrecedence ensures that no other file overrides Haven's. It removes these settings from postgresql.auto.conf,
// which the server reads last, and includes Haven's file at the end of postgresql.conf if necessary.
func (s *server) ensurePrecedence(l *layout, r role, own map[string]string) error {
	text, _ := l.owner.Read(l.autoFile())
	var rest string
	for line := range strings.Lines(string(text)) {
		edited := r.editAutoLine(line, own)
		if edited == "" && !strings.HasSuffix(line, temporaryMarker) {
			name, _ := pgconf.ParseLine(line)
			s.Log.Info("removing a setting that Haven manages", "setting", name, "file", l.autoFile())
		}
		rest += edited
	}
	if rest != string(text) {
		if err := l.owner.Write(l.autoFile(), rest); err != nil {
			return err
		}
	}

	if err := l.readSettings(); err != nil {
		return err
	}
	overridden := func(name string) bool { return l.settings[name].File != l.configPath(roleFile) }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(own)), overridden) {
		return nil
	}
	text, err := l.owner.Read(l.config)
	if err != nil {
		return err
	}
	include := pgconf.FormatLine("include_if_exists", roleFile) + " # added by Haven; keep it last\n"
	if err := l.owner.Write(l.config, string(text)+"\n"+include); err != nil {
		return err
	}
	return l.readSettings()
}

// role returns the role in effect in this session. stale means that pg_hba.conf has changed since the last reload.
func (c *session) role(ctx context.Context) (_ role, stale bool, _ error) {
	r, err := c.row(ctx, `select current_setting('primary_conninfo'), current_setting('synchronous_standby_names'),
		(extract(epoch from pg_conf_load_time()) * 1e6)::bigint, current_setting('`+usesArchiveSetting+`', true) = 'true', `+slotRoleSQL)
	if err != nil {
		return role{}, false, err
	}
	info, err := fileproxy.Stat(c.hbaFile()) // the file gets lines when a node joins
	stale = err == nil && info.ModTime().UnixMicro() > int64(r.number(2))
	return role{conninfo: r[0], standbys: r[1], usesArchive: r.isTrue(3), slots: parseSlotRole(r[4:])}, stale, nil
}

// applyRole gives the running server a role. On return the postmaster has loaded the role and signalled all its
// processes: the postmaster does both before forking the next session. Some processes may not have acted on the signal
// yet.
func (s *server) applyRole(ctx context.Context, c *session, r role) error {
	if err := s.saveRole(c.layout, r); err != nil {
		return err
	}
	current, stale, err := c.role(ctx)
	if err != nil {
		return err
	}
	if current == r && !stale {
		return nil
	}

	p, err := c.postmaster()
	if err != nil {
		return err
	}
	if err := p.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	what := "PostgreSQL to load " + c.configPath(roleFile) + " (its log shows whether another file has an error)"
	isLoaded := func() (bool, error) {
		if current, _, err := c.role(ctx); current != r || err != nil {
			return false, err
		}
		return true, c.awaitFork(ctx, p)
	}
	if loaded, err := awaitFor(ctx, usualReloadTime, what, isLoaded); loaded || err != nil {
		return err
	}
	if err := c.checkReload(ctx); err != nil {
		return err
	}
	return await(ctx, what, isLoaded)
}

// usualReloadTime is how long applyRole waits before it looks for an error that prevents the reload.
const usualReloadTime = 100 * time.Millisecond
