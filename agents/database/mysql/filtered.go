package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"haven/cluster/replication"
	"haven/internal/atomicfile"
	"haven/problem"
)

// A filter leaves no trace in the GTIDs, so a replica that has missed writes looks complete once the filter is gone.
// The replica therefore records the filter's name in a file, which stays until a copy or the operator removes it.

func (s *server) filteredFile() string { return filepath.Join(s.StateDir, s.Unit+".filtered") }

// filterState is what the last inspection of a replica has seen.
type filterState struct {
	position uint64 // applied
	own      string // a filter of the replica, or ""
	binlog   string // the primary's server_id and binary log when primary was read
	primary  string // a filter of the primary's binary log, or ""
}

// filterStateFormat has the fields of a filterState in their order.
const filterStateFormat = "%d %q %q %q"

func (s *server) filterStateFile() string { return filepath.Join(s.Dir, "filters") }

// inspectMissedWrites reports that a filter, which is gone now, may have kept writes from this server.
func (s *server) inspectMissedWrites(ctx context.Context, c *session, st status, running *options) ([]problem.Problem, error) {
	if s.StateDir == "" {
		return nil, nil
	}
	if isHavenAccount(st.slave["master_user"]) {
		now, err := s.trackFilters(ctx, c, st, running)
		if err != nil || now.own != "" || now.primary != "" { // an active filter has a finding of its own
			return nil, err
		}
	}
	filter, err := os.ReadFile(s.filteredFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	if st.role() == replication.RolePrimary {
		return []problem.Problem{{
			Code:  replication.Degrades,
			Cause: fmt.Sprintf("the primary may lack writes, because %s was active while it was a replica", filter),
			Fix:   "compare its data with the former primary's, restore what is missing, and remove " + s.filteredFile(),
		}}, nil
	}
	return []problem.Problem{{
		Code:  replication.LosesWrites,
		Cause: fmt.Sprintf("the replica may lack writes, because %s was active since its data was copied", filter),
		Fix:   "run haven database copy; or, if you have verified that it has all data, remove " + s.filteredFile(),
	}}, nil
}

// trackFilters records a filter that may have dropped writes since the last inspection of a replica.
func (s *server) trackFilters(ctx context.Context, c *session, st status, running *options) (filterState, error) {
	h, err := c.transactions(ctx, st)
	if err != nil {
		return filterState{}, err
	}
	var last filterState
	text, _ := os.ReadFile(s.filterStateFile()) // there is none after a reboot or a copy
	_, err = fmt.Sscanf(string(text), filterStateFormat, &last.position, &last.own, &last.binlog, &last.primary)
	advanced := err == nil && h.applied() != last.position

	now := last
	now.position = h.applied()
	now.own = replicaFilter(running)
	// The primary's filters change only with a restart, which begins a new binary log.
	binlog := st.slave["master_server_id"] + " " + st.slave["master_log_file"]
	if st.isStreaming() && binlog != last.binlog {
		filter, err := s.primaryFilter(ctx, st)
		if err == nil { // otherwise the next inspection asks again
			now.binlog = binlog
			now.primary = filter
		}
	}

	dropping := now.primary // the writes that it drops advance no position
	if advanced {
		dropping = cmp.Or(dropping, now.own, last.own)
	}
	if _, err := os.Stat(s.filteredFile()); err != nil && dropping != "" {
		if err := atomicfile.Write(s.filteredFile(), []byte(dropping), 0o600); err != nil {
			return now, err
		}
	}
	if now == last {
		return now, nil
	}
	text = fmt.Appendf(nil, filterStateFormat, now.position, now.own, now.binlog, now.primary)
	return now, os.WriteFile(s.filterStateFile(), text, 0o600)
}

// replicaFilter returns the name of an option that makes a replica skip writes, or "".
func replicaFilter(running *options) string {
	for _, name := range slices.Concat(filters, channelFilters) {
		if !strings.HasPrefix(name, "binlog_") && isFilter(name, running.get(name)) {
			return name
		}
	}
	if running.skipsMarkedEvents() {
		return markedEvents
	}
	return ""
}

// primaryFilter describes an option that keeps writes out of the binary log of a replica's primary, or returns "".
func (s *server) primaryFilter(ctx context.Context, st status) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, replicaQueryTimeout)
	defer cancel()
	at, err := netip.ParseAddrPort(net.JoinHostPort(st.slave["master_host"], st.slave["master_port"]))
	if err != nil {
		return "", err
	}
	c, err := s.connectRemote(ctx, at)
	if err != nil {
		return "", err
	}
	defer c.close()
	binlog, err := c.binlogStatus(ctx)
	for _, name := range filters {
		if binlog[name] != "" {
			return name + " on the primary", nil
		}
	}
	return "", err
}

// forgetFilters removes the records of filters, which do not apply to a new copy.
func (s *server) forgetFilters() error {
	if s.StateDir == "" {
		return nil
	}
	return errors.Join(os.RemoveAll(s.filterStateFile()), os.RemoveAll(s.filteredFile()))
}
