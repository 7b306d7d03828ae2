package mysql

import (
	"os"
	"path/filepath"
	"testing"
)

// MySQL keeps its relay log across a restart, but boots without its applier.
func TestRestartedReplicaAppliesItsRelayLog(t *testing.T) {
	nodes := handMade(t, mySQL(t), 2)
	n1, n2 := nodes[0], nodes[1]
	n1.SetWaitFor()
	joins(t, n1, n2)
	n1.SetWaitFor("n2")

	sqlOn(n2, "stop slave sql_thread")
	n1.Write(2)
	n1.Do("Kill", n1.Service.Kill)
	n2.Do("Kill", n2.Service.Kill)
	n2.EnsureRunning(true)

	t.Log("it is not elected, since a crash may have cut the log; but a forced promotion keeps what is in there")
	unfit(t, n2)
	n2.MakePrimary()
	n2.ExpectRows(1, 2)
}

// The relay log is named after the host, so a backup that is restored on another node has none.
func TestReplicaWithoutItsRelayLogNeedsNoCopy(t *testing.T) {
	nodes := handMade(t, mySQL(t), 2)
	n1, n2 := nodes[0], nodes[1]
	n1.SetWaitFor()
	joins(t, n1, n2)

	n2.Do("Kill", n2.Service.Kill)
	logs, err := filepath.Glob(n2.Path("/var/lib/mysql/*-relay-bin.*"))
	check(t, err)
	for _, log := range logs {
		check(t, os.Remove(log))
	}
	n1.Write(2)
	n2.EnsureRunning(true)
	joins(t, n1, n2)
	n2.ExpectRows(1, 2)
}
