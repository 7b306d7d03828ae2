package mysql

import (
	"strings"
	"testing"
)

func TestMissingPrivileges(t *testing.T) {
	const common = "GRANT SELECT, EVENT, RELOAD, PROCESS, CREATE USER, REPLICATION SLAVE"
	const account = " ON *.* TO `root`@`localhost` WITH GRANT OPTION"
	for _, c := range []struct {
		release string
		grants  []string
		want    string
	}{
		{"10.11.6", []string{"GRANT ALL PRIVILEGES" + account}, ""},
		{"10.11.6", []string{"GRANT ALL PRIVILEGES ON *.* TO `root`@`localhost`"}, "GRANT OPTION"},
		{"10.11.6", []string{common + ", SUPER" + account}, "READ_ONLY ADMIN"},
		{"11.8.3", []string{
			common + ", SUPER, READ_ONLY ADMIN, BINLOG ADMIN, CONNECTION ADMIN, REPLICATION MASTER ADMIN" + account,
		}, "REPLICATION SLAVE ADMIN"},
		{"8.4.2", []string{common + ", SUPER" + account}, ""},
		{"8.4.2", []string{common + account, "GRANT CONNECTION_ADMIN,SYSTEM_VARIABLES_ADMIN" + account}, "REPLICATION_SLAVE_ADMIN"},
		{"8.4.2", []string{
			"GRANT SUPER, SELECT, EVENT, RELOAD, PROCESS, CREATE USER" + account,
			"GRANT ALL PRIVILEGES ON `app`.* TO `root`@`localhost`",
		}, "REPLICATION SLAVE"},
	} {
		isMariaDB := !strings.HasPrefix(c.release, "8.")
		if got := strings.Join(missingPrivileges(c.grants, isMariaDB, c.release), ", "); got != c.want {
			t.Errorf("%s with %q: %q is missing, want %q", c.release, c.grants, got, c.want)
		}
	}
}
