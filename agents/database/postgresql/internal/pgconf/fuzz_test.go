package pgconf

import (
	"strings"
	"testing"

	"haven/agents/systemd"
)

func FuzzInvocation(f *testing.F) {
	f.Add("/usr/bin/postgres|-D|/data|-c|port=5|--work-mem=1MB|-p")
	f.Add("/usr/bin/pg_ctl|start|--pgdata=/data|-o|-p 5 -c 'a=b c'")
	f.Add("/usr/bin/pg_ctlcluster|--skip-systemctl-redirect|15-main|start")
	root := f.TempDir()
	f.Fuzz(func(t *testing.T, line string) {
		if strings.Contains(line, "..") { // the files of a Debian cluster must be sought below root
			return
		}
		if in, err := ParseInvocation(systemd.Command{Args: strings.Split(line, "|")}, "db", root); in == nil && err == nil {
			t.Error("there is neither a result nor an error")
		}
	})
}
