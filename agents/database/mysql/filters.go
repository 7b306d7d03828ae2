package mysql

import (
	"context"
	"errors"
	"strings"

	"haven/agents/database"
	"haven/cluster/replication"
	"haven/internal/diag"
	"haven/problem"
)

// A filter leaves no trace in the GTIDs, so a replica that has missed writes looks complete. A server with a filter is
// therefore refused: the server is not taken over, follows no primary, has no replica, and is not promoted.

// filters are the options that keep writes from a replica, or make a replica skip writes.
var filters = []string{
	"binlog_do_db", "binlog_ignore_db", "replicate_do_db", "replicate_ignore_db", "replicate_rewrite_db",
	"replicate_do_table", "replicate_ignore_table", "replicate_wild_do_table", "replicate_wild_ignore_table",
	"slave_skip_errors",
}

// channelFilters are set by CHANGE MASTER, without the prefix replicate_. Follow removes them.
var channelFilters = []string{"replicate_ignore_server_ids", "replicate_do_domain_ids", "replicate_ignore_domain_ids"}

const (
	filterReason = " excludes writes from replication, so a failover loses them"
	// recopy ends the fix of a filter: without the filter the replica still misses the earlier writes.
	recopy = "; then, on each replica that has missed writes: haven database copy"
	// markedEvents is MariaDB's filter for the writes of sessions with skip_replication.
	markedEvents = "replicate_events_marked_for_skip"
)

func (o *options) skipsMarkedEvents() bool {
	return !o.hasValue(markedEvents, "REPLICATE", "REPLICATE", "REPLICATE")
}

func isFilter(name, value string) bool {
	return value != "" && (name != "slave_skip_errors" || !strings.EqualFold(value, valueOff))
}

// checkNoFilter returns an error, with its fix, if one of the options is a filter.
func (o *options) checkNoFilter() error {
	refuse := func(name string) error {
		return diag.Errorf("%s is a replication filter, with which a failover would lose writes: "+
			"remove it from the option files, and restart the server"+recopy, diag.Own(name))
	}
	for _, name := range filters {
		if isFilter(name, o.get(name)) {
			return refuse(name)
		}
	}
	if o.skipsMarkedEvents() {
		return refuse(markedEvents)
	}
	return nil
}

var _ database.Checker = (*server)(nil)

// CheckManageable implements database.Checker.
func (s *server) CheckManageable() error {
	o, err := s.readOptions()
	if err != nil {
		return nil // Settings reports the error
	}
	return o.checkNoFilter()
}

// refuseFilters returns an error if the running server has a filter. In that case it also stops the replication, so
// that the server acknowledges nothing that it drops.
func (c *session) refuseFilters(ctx context.Context, st status) error {
	running, err := c.runningOptions(ctx, st)
	if err != nil {
		return err
	}
	refusal := running.checkNoFilter()
	if refusal == nil {
		return nil
	}
	if err := c.stopReceiving(ctx); err != nil {
		return err
	}
	return diag.Errorf("%w: %w", database.ErrIncomplete, refusal)
}

// refuseBinlogFilters returns an error if a primary keeps writes out of its binary log.
func (c *session) refuseBinlogFilters(ctx context.Context) error {
	binlog, err := c.binlogStatus(ctx)
	if errors.Is(err, errCommitsWait) {
		return nil // the commits may wait for the very replica that asks; the primary's own inspection reports its filters
	}
	if err != nil {
		return err
	}
	running := &options{values: map[string][]string{}}
	for name, value := range binlog {
		running.values[name] = []string{value}
	}
	return running.checkNoFilter()
}

// activeFilters reports the filters of the running server that are not in its files.
func activeFilters(files, running *options) (findings []problem.Problem) {
	add := func(name, fix string) {
		text := name + " in the running server" + filterReason
		findings = append(findings, problem.Problem{
			Code:  replication.LosesWrites,
			Part:  "running/" + name,
			Cause: text,
			Fix:   fix + recopy,
		})
	}
	for _, name := range filters {
		if isFilter(name, running.get(name)) && !isFilter(name, files.get(name)) {
			add(name, "run haven database restart")
		}
	}
	for _, name := range channelFilters {
		if running.get(name) != "" {
			add(name, "stop replication, and run CHANGE MASTER TO "+strings.ToUpper(strings.TrimPrefix(name, "replicate_"))+" = ()")
		}
	}
	if running.skipsMarkedEvents() {
		add(markedEvents, "remove it from the option files, and run haven database restart")
	}
	return findings
}
