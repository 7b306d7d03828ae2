package database

import (
	"errors"
	"fmt"
	"time"

	"haven/cluster/replication"
)

// A copy takes long, loads the primary, and leaves the old data on the disk. So Haven advises a copy unconditionally
// only if the local server has no writes of its own, and no copy has just been tried.

// copyProbation is how long after a copy a new fault suggests that the copy has not removed the cause.
const copyProbation = time.Hour

// lastCopy returns the result of the last job if that was a copy from the current primary, and has ended by itself.
func (rc *reconciler) lastCopy() (o jobStatus, ok bool) {
	o = rc.readJobStatus()
	return o, o.Role == replication.RoleCopying && !o.EndedAt.IsZero() && rc.task.Primary.Is(o.Primary)
}

// forgetOldCopy discards the result of a working replica's last copy after copyProbation. Such an old copy says nothing
// about a new fault.
func (rc *reconciler) forgetOldCopy() {
	if o, ok := rc.lastCopy(); ok && time.Since(o.EndedAt) > copyProbation {
		_ = rc.runtimeFile("outcome").Remove() // the next step retries
	}
}

// adviseCopyAfter sets a fix that ends with a copy. first is what the operator must do before, and why is the reason.
func (rc *reconciler) adviseCopyAfter(first, why string) {
	rc.report.Fix = fmt.Sprintf("%s; then on %s: %s (%s)", first, rc.Node, replication.CopyCommand(rc.task.group), why)
	rc.report.NeedsCopy = true
}

// reportNeedsCopy reports a problem that only a new copy of the data can fix. If the last copy failed, the report says
// why.
func (rc *reconciler) reportNeedsCopy(format string, args ...any) {
	if o, ok := rc.lastCopy(); ok && o.Error != "" {
		rc.reportFailedCopy(format+"; the last copy failed: %s", append(args, o.Error)...)
		return
	}
	rc.setError(format, args...)
	rc.report.Fix = replication.CopyCommand(rc.task.group)
	rc.report.NeedsCopy = true
}

// reportFailedCopy reports an error that names the cause of a failed copy.
func (rc *reconciler) reportFailedCopy(format string, args ...any) {
	rc.setError(format, args...)
	rc.adviseCopyAfter("correct the cause of the failed copy", "another attempt fails too unless the cause is gone")
}

// reportCannotFollow reports an error of Server.Follow that calls for a copy.
func (rc *reconciler) reportCannotFollow(err error) {
	rc.reportNeedsCopy("%v", err)
	const dump = "dump the rows that only this server has, if you need them"
	o, copied := rc.lastCopy()
	hasOwnWrites := errors.Is(err, ErrOwnWrites) || errors.Is(err, ErrDiverged)
	switch {
	case copied && o.Error != "":
		if hasOwnWrites {
			rc.report.Fix = dump + "; " + rc.report.Fix
		}
	case hasOwnWrites:
		rc.adviseCopyAfter(dump, "the copy moves those rows aside")
	case copied && !errors.Is(err, ErrForeign):
		rc.adviseCopyAfter("find and correct the cause of this error", "the last copy did not solve the problem")
	}
	if surplus, ok := errors.AsType[*SurplusError](err); ok {
		rc.report.Fix = surplus.Advice + "\nto replace this server's data, " + rc.report.Fix
	}
}
