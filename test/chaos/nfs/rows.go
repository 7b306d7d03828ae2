package main

import (
	"context"
	"regexp"
	"time"
)

// manager is Haven or Pacemaker in one set-up. ready, armed, move and clear are scripts for a node.
type manager struct {
	name      string
	setUp     func(lease time.Duration) string // returns a scenario
	failovers []failover
	hangs     []failover // these are measured without a locked file
	ready     string     // succeeds when all three members are online, and nothing is pending
	armed     string     // succeeds on the owner when it has recorded what it needs to wake the writer up; may be empty
	move      string     // to the node %s; it does not wait
	clear     string     // removes the constraint that move has created
}

var haven = manager{
	name:      "Haven",
	setUp:     fenceDeviceSetUp,
	failovers: []failover{plannedMove, powerCut},
	ready:     "haven status -s",
	move:      "haven resource move nfs %s --no-wait",
	clear:     "haven resource clear nfs --no-wait",
}

// havenWithWatchdog is the how-to's set-up.
var havenWithWatchdog = manager{
	name:      "Haven-watchdog",
	setUp:     watchdogSetUp,
	failovers: haven.failovers,
	hangs:     []failover{hungStandby, hungOwner}, // the last row must move the server
	ready:     haven.ready,
	move:      haven.move,
	clear:     haven.clear,
}

// pacemaker is ready when DRBD's handler has removed its constraint, and the agent gives both copies the full score.
var pacemaker = manager{
	name:      "Pacemaker",
	setUp:     pacemakerSetUp,
	failovers: haven.failovers,
	ready: `cibadmin --query | awk '/ join="member"/ { members++ } /name="master-r0" value="10000"/ { copies++ }
		/drbd-fence-by-handler/ { fenced++ } END { exit !(members == 3 && copies == 2 && !fenced) }' && crm_resource --wait`,
	armed: "grep -F 10.77.1.14: " + tickleDir + "/" + virtualIP,
	move:  "crm_resource --resource nfs --move --node %s",
	clear: "crm_resource --resource nfs --clear",
}

var managers = []manager{haven, havenWithWatchdog, pacemaker}

// failover is a fault of the benchmark.
type failover struct {
	name         string
	inject, undo func(*benchmark, context.Context) error
	outcome      outcome
}

var (
	plannedMove = failover{"move", (*benchmark).requestMove, (*benchmark).clearMove, mayMove}
	powerCut    = failover{"power-cut", (*benchmark).switchOwnerOff, (*benchmark).switchOwnerOn, mayMove}
	hungOwner   = failover{"hung-owner", (*benchmark).hangOwnersDisk, (*benchmark).switchOwnerOn, mayMove} // after its reset
	hungStandby = failover{"hung-standby", (*benchmark).hangStandbysDisk, (*benchmark).restoreStandbysDisk, mustStay}
)

// row is what a manager is measured with.
type row struct {
	failover
	lockedFile bool // one of the idle clients holds a lock
}

// String returns a name such as power-cut/idle.
func (r row) String() string {
	if r.lockedFile {
		return r.name + "/locked-file"
	}
	return r.name + "/idle"
}

// key names a row of the manager, for -only and in the results.
func (m manager) key(r row) string { return m.name + "/" + r.String() }

func (m manager) rows() (rows []row) {
	for _, f := range m.failovers {
		rows = append(rows, row{f, false}, row{f, true})
	}
	for _, f := range m.hangs {
		rows = append(rows, row{f, false})
	}
	return rows
}

// plan returns a row for each measurement. only may match the manager's name, or keys. Pacemaker's rows and those with
// a locked file take longer, and have their own number of runs.
func (m manager) plan(only *regexp.Regexp, runs, longRuns int) (plan []row) {
	for _, r := range m.rows() {
		if !only.MatchString(m.name) && !only.MatchString(m.key(r)) {
			continue
		}
		count := runs
		if r.lockedFile || m.name == pacemaker.name {
			count = longRuns
		}
		for range count {
			plan = append(plan, r)
		}
	}
	return plan
}
