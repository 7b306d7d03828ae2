package heartbeat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/config"
	"haven/config/consistency"
	"haven/config/haventoml"
	"haven/problem"
	"haven/test/support/noneignored"
)

// TestLinesOfANode: all haresources lines of a node form one group, so they start in order
// and stay together, as in Heartbeat.
func TestLinesOfANode(t *testing.T) {
	dir := directory(t, base, "n1 Filesystem::/dev/sdb1::/srv httpd\nn2 10.0.0.101 httpd\nN1 10.0.0.100 \\\n  mysql httpd\n", goodKeys)
	l, err := Load(dir, Options{Node: "n1", Network: pair, SplitBrainAccepted: true})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, g := range l.Cluster.Groups {
		for _, r := range g.Resources {
			got = append(got, fmt.Sprintf("%s: %s of line %d", g.Name, r.Name, r.Line))
			p := consistency.NewPlaces(l.Cluster.Indexed(), l.At).Resource(g.Name, r.Name)
			if r.Name != "httpd" && (p.Line != r.Line || p.Length >= len(p.Excerpt)) {
				t.Errorf("%s has the wrong position %+v", r.Name, p)
			}
		}
	}
	want := []string{"Filesystem::/dev/sdb1::/srv: Filesystem of line 1", "Filesystem::/dev/sdb1::/srv: httpd of line 1",
		"Filesystem::/dev/sdb1::/srv: 10.0.0.100 of line 3", "Filesystem::/dev/sdb1::/srv: mysql of line 4",
		"10.0.0.101: 10.0.0.101 of line 2", "10.0.0.101: httpd of line 2"}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	for _, warning := range []string{"haresources:3: the line is merged into group Filesystem::/dev/sdb1::/srv", "haresources:4: httpd is already in line 1"} {
		if !strings.Contains(l.Warnings.Error(), warning) {
			t.Errorf("%q is missing in\n%v", warning, l.Warnings)
		}
	}
}

const ipfail = "respawn hacluster /usr/lib/heartbeat/ipfail\n"

// pings lists what the checks of the first group ping.
func pings(c *config.Cluster) string {
	var all []string
	for _, need := range c.Groups[0].Needs {
		if s, _ := c.ServiceCheck(need.Check); s.Address.IsValid() {
			all = append(all, s.Address.String())
		} else {
			all = append(all, fmt.Sprint(s.Addresses))
		}
	}
	return strings.Join(all, " ")
}

// TestIpfail: ping nodes move groups only where they did in Heartbeat.
func TestIpfail(t *testing.T) {
	const nodes = "ping 10.0.0.1\nping_group g 10.0.0.2 10.0.0.3\n"
	for hacf, want := range map[string]string{
		base + ipfail + nodes:                            "10.0.0.1 [10.0.0.2 10.0.0.3]",
		base + nodes + ipfail + "auto_failback off\n":    "10.0.0.1 [10.0.0.2 10.0.0.3]",
		base + nodes:                                     "",
		base + ipfail:                                    "",
		base + ipfail + nodes + "auto_failback legacy\n": "",
		base + ipfail + "ping n2 10.0.0.100\nping_group g n1 10.0.0.2\n": "10.0.0.2",
	} {
		c := load(t, hacf, "n1 10.0.0.100\n").Cluster
		if got := pings(&c); got != want || c.Groups[0].MoveByWeight != (want != "") || len(c.Ping) > 0 {
			t.Errorf("%s: %q, want %q; %+v", hacf, got, want, c.Groups[0])
		}
	}
	for hacf, want := range map[string]time.Duration{"": 30 * time.Second, "deadping 6\n": 6 * time.Second, "keepalive 100ms\ndeadtime 1\n": time.Second} {
		s := load(t, base+ipfail+nodes+hacf, "n1 10.0.0.100\n").Cluster.Checks[0]
		if got := time.Duration(s.Fall) * s.Interval; got != want || s.Timeout >= s.Interval {
			t.Errorf("%s: a ping node is lost after %s, want %s: %+v", hacf, got, want, s)
		}
	}
}

// TestPluginFile: stonith works like stonith_host, but reads its parameters from a file.
func TestPluginFile(t *testing.T) {
	dir := directory(t, base+"stonith meatware /etc/ha.d/meatware-of-a-test.cfg\n", "n1 10.0.0.100\n", goodKeys)
	if _, err := Load(dir, Options{Node: "n1", Network: pair}); err == nil || !strings.Contains(err.Error(), "ha.cf:4: stonith: ") {
		t.Errorf("without its file: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "meatware-of-a-test.cfg"), []byte("# nodes\n\nn1 N2\nn3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := Load(dir, Options{Node: "n1", Network: pair})
	if err != nil {
		t.Fatal(err)
	}
	if f := l.Cluster.Fencing; len(f) != 1 || f[0].Agent != config.FenceManual || strings.Join(f[0].Targets, " ") != "n1 n2" {
		t.Errorf("%+v", f)
	}
}

// TestNoWordIsIgnored: no directive or value of ha.cf or haresources is dropped silently.
func TestNoWordIsIgnored(t *testing.T) {
	const hacf = `keepalive 700ms
deadtime 8
warntime 3
initdead 40
auto_failback off
udpport 1694
cluster office
realtime off
node N1 n2
ucast eth0 10.0.0.12
bcast eth1
serial /dev/ttyS0
baud 9600
ping 10.0.0.1 10.0.0.2
ping_group both 10.0.0.3 10.0.0.4
ping6 fd00::1
watchdog /dev/watchdog1
stonith_host * external/ipmi n1 10.0.9.1 admin secret lanplus
stonith_host n1 meatware n2
respawn hacluster /usr/lib/heartbeat/ipfail
apiauth ipfail uid=hacluster gid=haclient
logfile /var/log/ha-log
compression bz2
crm off
autojoin none
`
	const haresources = "N1 10.0.0.100/24/eth0 Filesystem::/dev/sdb1::/srv::ext4::ro httpd\nn2 10.0.0.101 exec::/opt/a::-b\nn1 mysql httpd\n"
	read := func(hacf, haresources string) (string, problem.List) {
		l, err := Load(directory(t, hacf, haresources, goodKeys), Options{Node: "n1", Network: pair})
		if err != nil {
			return err.Error(), nil
		}
		return haventoml.Format(&l.Cluster), l.Warnings
	}
	noneignored.Check(t, hacf, func(text string) (string, problem.List) { return read(text, haresources) })
	noneignored.Check(t, haresources, func(text string) (string, problem.List) { return read(hacf, text) })
}
