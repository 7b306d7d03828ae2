package mysql

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"haven/test/support/machine"
)

// The status lists old data only beside the directories that it knows.
func TestMySQLsExternalSchemasAreFound(t *testing.T) {
	parent := t.TempDir()
	for _, table := range []string{"app/a.ibd", "app/b.ibd", "app.aside-1/a.ibd"} {
		path := filepath.Join(parent, table)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.WriteFile(path, nil, 0o644))
	}
	o := &options{values: map[string][]string{"innodb_directories": {"/nonexistent;" + parent}}}
	if got := o.externalSchemas(); !slices.Equal(got, []string{parent + "/app"}) {
		t.Errorf("the directories are %v", got)
	}
}

func TestACopyKeepsTheLayout(t *testing.T) {
	machine.Slow(t)
	nodes := mariaDB(t).Nodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	n2.WriteFile("/etc/mysql/conf.d/zzz.cnf", fmt.Sprintf("[mysqld]\ninnodb_data_home_dir = %s\ninnodb_log_group_home_dir = %s\n"+
		"aria_log_dir_path = %[2]s\nlog_bin = %[2]s/bin\nrelay_log = relay/log\n", n2.MakeOwnedDir("/system"), n2.MakeOwnedDir("/logs")))
	n2.MakeOwnedDir("/var/lib/mysql/relay")
	for _, file := range []string{"/system/ibdata1", "/logs/ib_logfile0", "/logs/bin.000001", "/logs/error.log", "/var/lib/mysql/key.pem"} {
		n2.WriteFile(file, "old")
	}
	n1.EnsureRunning(false)
	n1.MakePrimary()
	n1.Write(1)
	n2.Clone(n1)
	n2.ExpectRows(1)
	for file, stays := range map[string]bool{"/system/ibdata1": false, "/logs/bin.000001": false, "/logs/error.log": true, "/var/lib/mysql/key.pem": true} {
		if text, err := os.ReadFile(n2.Path(file)); err != nil || (string(text) == "old") != stays {
			t.Errorf("%s has %.10q: %v", file, text, err)
		}
	}

	for _, file := range []string{"ibdata1", "ib_logfile0", "aria_log_control"} {
		if exists(n2.Path("/var/lib/mysql/" + file)) {
			t.Errorf("%s is in the data directory", file)
		}
	}

	n2.Do("Stop", n2.Service.Stop)
	sqlOn(n1, "create table app.elsewhere (n int) data directory = '"+n1.MakeOwnedDir("/tables")+"'")
	plan, err := n2.PlanCopy(t.Context(), n1.Peer)
	check(t, err)
	if last := plan.Directories[len(plan.Directories)-1]; last.Path != n1.Path("/tables/app") || !last.Owns("elsewhere.ibd") {
		t.Errorf("the plan lacks a table that only the primary has: %+v", plan.Directories)
	}
}

func TestACloneKeepsTheLayout(t *testing.T) {
	n1, n2 := newPrimary(t, mySQL(t))
	n2.WriteFile("/etc/mysql/conf.d/zzz.cnf", fmt.Sprintf("[mysqld]\ninnodb_data_home_dir = %s\ninnodb_log_group_home_dir = %s\n"+
		"innodb_undo_directory = %[2]s\nlog_bin = %[2]s/bin\n", n2.MakeOwnedDir("/system"), n2.MakeOwnedDir("/logs")))
	n2.WriteFile("/var/lib/mysql/key.pem", "old")
	for range 2 { // the second finds the files of the first
		n2.Clone(n1)
	}
	n2.ExpectRows(1)
	for _, file := range []string{"/system/ibdata1", "/logs/#innodb_redo", "/logs/undo_001", "/logs/bin.index", "/var/lib/mysql/key.pem"} {
		if !exists(n2.Path(file)) {
			t.Errorf("%s is missing", file)
		}
	}
}
