package scenario

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestLoadFor(t *testing.T) {
	const (
		on12 = "run n1: systemctl start postgresql@15-main; cat /etc/postgresql/15/main/pg_hba.conf"
		on13 = "run n1: systemctl start postgresql@17-main; cat /etc/postgresql/17/main/pg_hba.conf"
	)
	for _, c := range []struct {
		line    string
		release int
		debian  []int
		step    string
	}{
		{"", 12, []int{12}, on12},
		{"", 13, []int{13}, on13},
		{"debian 12", 13, []int{12}, on12},
		{"debian 13 12", 13, []int{13, 12}, on12},
	} {
		file := filepath.Join(t.TempDir(), "x.txt")
		if err := os.WriteFile(file, []byte("lab systemd\nnodes n1\n"+c.line+"\n"+on12), 0o644); err != nil {
			t.Fatal(err)
		}
		s, err := LoadFor(file, c.release)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(s.Topology.Debian, c.debian) || s.Steps[0].Text != c.step {
			t.Errorf("%q for Debian %d: %+v, %s", c.line, c.release, s.Topology, s.Steps[0].Text)
		}
	}
	if _, err := LoadFor("../../scenarios/takeover.txt", 11); err == nil {
		t.Error("a scenario was loaded for Debian 11")
	}
}
