package local

import (
	"testing"

	"haven/cluster/replication"
)

// A server's report says nothing about an entry until the agent has carried out that entry's task.
func TestDatabaseReportNamesOnlyTheEntryOfItsTask(t *testing.T) {
	const task, entry = 7, 9
	for reported, want := range map[uint64]uint64{task: entry, task - 1: 0} {
		lg := &localGroup{database: &localDatabase{entry: entry}}
		lg.database.task = replication.Task{Index: task, Duty: replication.Follow}
		lg.database.report.Index = reported
		if got := new(Node).reportDatabase(lg).Index; got != want {
			t.Errorf("after a report on task %d: got the entry %d, want %d", reported, got, want)
		}
	}
}
