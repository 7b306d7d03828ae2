package configure

import (
	"fmt"
	"testing"
	"time"
)

func TestOfferedTimeout(t *testing.T) {
	const file = `cluster = "c"
deadtime = %q
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
w1 = { addresses = ["10.0.0.13"], witness = true }
[groups]
%s
`
	const volume = "n1 drbddisk::r0 Filesystem::/dev/drbd0::/srv"
	for _, c := range []struct {
		deadtime, groups string
		want             time.Duration
	}{
		{"2s", ``, 30 * time.Second},
		{"2s", `web = "n1 10.0.0.100/24 nginx"`, 30 * time.Second},
		{"2s", `nfs = "` + volume + ` nfs::/srv/export::10.0.0.0/24 10.0.0.100/24"`, 30 * time.Second},
		{"20s", `data = "` + volume + `"`, 40 * time.Second},
		{"2s", `db = "` + volume + ` mariadb"`, 5 * time.Second},
		{"3200ms", `db = "` + volume + ` mariadb"`, 7 * time.Second},
		{"2s", `data = "n1 Filesystem::/dev/sdb::/srv"`, 5 * time.Second},
		{"2s", `web = { line = "n1 10.0.0.100/24 nginx", requires = "quorum" }`, 5 * time.Second},
	} {
		if got := offeredTimeout(fmt.Sprintf(file, c.deadtime, c.groups), 0); got != c.want {
			t.Errorf("deadtime %s, %s: got %v, want %v", c.deadtime, c.groups, got, c.want)
		}
	}
}
