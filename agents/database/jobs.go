package database

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"haven/agents/database/internal/datadir"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// A copy or a rewind can take hours, so each runs as a job: a process in a unit of its own, which outlives the daemon.
// The job and the daemon communicate through files. This file is the daemon's side.

// job describes a copy or rewind. Its file exists from the launch until the daemon has seen the job exit.
type job struct {
	Role     replication.Role // RoleCopying or RoleRewind
	Node     string
	Resource config.Resource
	Peers    []Peer
	Primary  Peer
	Port     uint16 // of the servers; 0: unknown
	Password string
	StateDir string
}

// jobStatus is the progress or result of the last job since the machine booted.
type jobStatus struct {
	Role      replication.Role
	Primary   string
	Progress  string
	Ended     bool
	EndedAt   time.Time `json:",omitzero"` // zero if the job was interrupted
	Error     string
	NeedsCopy bool
}

// unfinishedMarker is a file that exists for as long as the data directory is incomplete. Such a server is neither
// started nor promoted.
type unfinishedMarker struct {
	Role    replication.Role
	Aside   string           // where a copy moves the data directory's contents; the other directories get the same suffix
	Plan    datadir.CopyPlan // of a copy
	Filling time.Time        // since when the directory has only new data; zero: the old data is still being moved
	Emptied bool             `json:",omitempty"` // a failed copy has removed its files, so any others are the operator's
}

func (d *database) unfinishedFile() nodefile.File { return d.durableFile("unfinished") }

// readUnfinished returns the marker. It returns nil only if the file is known not to exist.
func (d *database) readUnfinished() *unfinishedMarker {
	u, err := d.unfinishedFile().ReadJSON[unfinishedMarker]()
	if errors.Is(err, nodefile.ErrAbsent) {
		return nil
	}
	return &u
}

func (d *database) readJobStatus() jobStatus {
	o, _ := d.runtimeFile("outcome").ReadJSON[jobStatus]() // a job without a status counts as interrupted
	return o
}

func (d *database) jobLaunched() bool {
	launched, _ := d.runtimeFile("job").Exists() // in doubt, the unfinished marker protects the data
	return launched
}

// launchJob starts a job. The caller holds changeLock.
func (d *database) launchJob(ctx context.Context, role replication.Role, primary Peer, port uint16) error {
	task := d.assignment()
	j := job{
		Role:     role,
		Node:     d.Node,
		Resource: task.resource,
		Peers:    d.server().peers,
		Primary:  primary,
		Port:     port,
		Password: d.password(),
		StateDir: d.host.StateDir,
	}
	err := errors.Join(
		d.makeDir(),
		d.bookmark.Remove(),
		d.runtimeFile("outcome").WriteJSON(jobStatus{Role: role, Primary: primary.Node}),
		d.runtimeFile("job").WriteJSON(j),
	)
	if err == nil {
		// Ignore cancellation: an interrupted launch might still take effect.
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepTimeout)
		defer cancel()
		command := append(slices.Clone(d.host.JobCommand), d.runtimeFile("job").Path())
		err = d.jobUnit.Launch(limited, fmt.Sprintf("Haven: %s the database of group %s", role, task.group), command...)
	}
	if err != nil {
		_ = d.runtimeFile("job").Remove()
		return err
	}
	d.log.Info("fetching the primary's data for the database server", "how", role, "primary", primary.Node)
	last := d.lastReport()
	d.publish(task, replication.Report{Role: role, DivergedBackups: last.DivergedBackups, BackupTimes: last.BackupTimes})
	return nil
}

// superviseJob reports on a job, or on data that a job has left unfinished. It returns false if there is neither.
func (rc *reconciler) superviseJob(ctx context.Context) bool {
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	if rc.jobLaunched() {
		processes, err := rc.jobUnit.Processes(limited)
		o := rc.readJobStatus()
		if err != nil || processes.Any != 0 || processes.Starting {
			rc.report.Role = o.Role
			rc.report.Progress = o.Progress
			rc.killStalledJob(limited, o)
			return true
		}
		rc.reapJob(ctx, o)
	}

	u := rc.readUnfinished()
	if u == nil {
		return false
	}
	rc.report.Role = replication.RoleStopped
	if u.Role == replication.RoleCopying {
		rc.empty = true // the old data has been moved aside, and a part of a copy is no database
	}
	o := rc.readJobStatus()
	primary, err := rc.peer(rc.task.Primary.Member())
	switch {
	case u.Role == replication.RoleRewind:
		rc.reportNeedsCopy("a rewind left the data unusable: %s", cmp.Or(o.Error, "interrupted"))
	case o.Error != "" && !o.EndedAt.IsZero():
		rc.reportFailedCopy("copying the data failed: %s", o.Error)
	case o.Error != "":
		rc.reportNeedsCopy("copying the data failed: %s", o.Error)
	case rc.task.Duty != replication.Follow || err != nil:
		rc.setError("copying the data is incomplete; it will resume when there is a primary")
	default: // interrupted by a reboot or by the loss of its primary
		if err := rc.launchJob(ctx, replication.RoleCopying, primary, 0); err != nil {
			rc.reportNeedsCopy("cannot resume copying the data: %v", err)
		} else {
			rc.report.Role = replication.RoleCopying
		}
	}
	return true
}

// reapJob cleans up after a job that has exited, and discards what is known about the old data.
func (rc *reconciler) reapJob(ctx context.Context, o jobStatus) {
	rc.jobProgress = jobProgress{}
	if !o.Ended {
		o.Ended = true
		o.Error = "interrupted"
		_ = rc.runtimeFile("outcome").WriteJSON(o) // on failure the job is resumed
	}
	_ = rc.runtimeFile("job").Remove() // on failure the next step retries

	if o.Error == "" {
		rc.recordOrigin(ctx, primaryTerm(o.Primary, rc.task.PromotedAt))
	}
	rc.identity = ""
	rc.disk.cache.Store(nil)
	rc.asideListedAt = time.Time{}
	rc.nextBoot = time.Time{}
	rc.bootErr = nil
	rc.taskStart = time.Now()
}

// jobProgress is what the reconciler remembers of a running job.
type jobProgress struct {
	orphaned bool // the job's source is no longer the primary
	progress string
	since    time.Time // start of the current stall; only time with a primary to follow counts
}

// orphanTimeout is how long a job may show no progress once its primary has ended.
const orphanTimeout = 2 * time.Minute

// killStalledJob kills a job that waits for a primary which is gone. If that node has lost power, the job would wait
// forever. A copy then starts over from the new primary.
func (rc *reconciler) killStalledJob(ctx context.Context, o jobStatus) {
	tracked := &rc.jobProgress
	follows := rc.task.Duty == replication.Follow
	primaryChanged := follows && !rc.task.Primary.Is(o.Primary)
	if rc.task.Duty == replication.Detach || primaryChanged {
		tracked.orphaned = true
	}
	stalled := tracked.orphaned && follows && tracked.progress == o.Progress
	if !stalled || tracked.since.IsZero() {
		tracked.progress = o.Progress
		tracked.since = time.Now()
	}
	if time.Since(tracked.since) < orphanTimeout {
		return
	}

	if err := rc.jobUnit.Kill(ctx); err != nil {
		return
	}
	rc.log.Warn("aborted the transfer of data from the former primary",
		"how", o.Role, "primary", o.Primary)
	if o.Role == replication.RoleCopying {
		o.Ended = true
		_ = rc.runtimeFile("outcome").WriteJSON(o) // otherwise the status names the command
	}
}

// rewindRetryInterval is the time between two tries of a rewind that has changed nothing.
const rewindRetryInterval = 30 * time.Second

// rewind launches a rewind, unless the last attempt has shown that rewinding does not help.
func (rc *reconciler) rewind(ctx context.Context, primary Peer, port uint16, reason error) {
	o := rc.readJobStatus()
	tried := !rc.asReplica.rewoundAt.IsZero() || o.NeedsCopy && o.Primary == primary.Node
	futile := o.Role == replication.RoleRewind && (o.NeedsCopy || o.Error == "")
	switch {
	case tried && futile:
		rc.reportNeedsCopy("%v; a rewind cannot fix this: %s", ErrDiverged, cmp.Or(o.Error, reason.Error()))
	case tried && time.Since(rc.asReplica.rewoundAt) < rewindRetryInterval:
		rc.setError("the rewind failed and will be retried: %s", diag.Output(o.Error))
	default:
		rc.log.Warn("rewinding the database server; the log of its unacknowledged writes is saved", "reason", reason)
		if err := rc.launchJob(ctx, replication.RoleRewind, primary, port); err != nil {
			rc.setError("cannot start the rewind: %v", err)
			return
		}
		rc.asReplica.rewoundAt = time.Now()
		rc.report.Role = replication.RoleRewind
		rc.wakeReconciler()
	}
}

// Copy begins to replace the data of a group's server with the primary's, unless a job runs already. The old data is
// moved aside. Copy waits for an election to end, but at most until the context does.
func (a *Agent) Copy(ctx context.Context, group string) error {
	d, err := a.databaseOfGroup(group)
	if err != nil {
		return err
	}
	for d.assignment().Duty != replication.Follow && d.assignment().Duty != replication.Lead && !d.jobLaunched() {
		if process.Pause(ctx, fastPollInterval) != nil {
			return diag.New("there is no primary to copy from, or the group is in maintenance")
		}
	}

	release, err := d.acquire(ctx, true)
	defer release()
	if err != nil || d.jobLaunched() {
		return err
	}
	task := d.assignment()
	if task.Duty != replication.Follow {
		return diag.Errorf("%s is the primary, from which the other nodes copy their data", a.Node)
	}
	primary, err := d.peer(task.Primary.Member())
	if err != nil {
		return err
	}
	s := d.probe(ctx)
	if s.unidentified {
		return s.err
	}
	return d.launchJob(ctx, replication.RoleCopying, primary, s.Port)
}

// Progress returns the newest report of a group's server. failure is the error of the server's last copy, or empty.
func (a *Agent) Progress(group string) (r replication.Report, failure string, err error) {
	d, err := a.databaseOfGroup(group)
	if err != nil {
		return r, "", err
	}
	// A job writes its error before it exits. A caller that retried at that moment would only find the same job again.
	r = d.lastReport()
	if o := d.readJobStatus(); o.Role == replication.RoleCopying && r.Role != replication.RoleCopying {
		failure = o.Error
	}
	return r, failure, nil
}

// Restart restarts a group's server so that new settings take effect: a replica now, a primary at its next stop. It
// returns the server's duty. If the duty is Watch, Restart has done nothing.
func (a *Agent) Restart(ctx context.Context, group string) replication.Duty {
	d, err := a.databaseOfGroup(group)
	if err != nil {
		return replication.Watch
	}
	// An election may be about to choose this process.
	ctx, cancel := context.WithTimeout(ctx, 2*reportTimeout)
	defer cancel()
	for d.assignment().Duty == replication.Detach {
		if err := process.Pause(ctx, fastPollInterval); err != nil {
			break
		}
	}
	duty := d.assignment().Duty
	d.restartPending.Store(duty != replication.Watch)
	d.wakeReconciler()
	return duty
}
