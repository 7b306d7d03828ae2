package keepalived

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"haven/test/support/machine"
)

const twoInstances = `global_defs {
  router_id "one"
}
vrrp_instance a {
  version 3
  interface eth0
  virtual_router_id 1
  advert_int 0.02
  virtual_ipaddress {
    10.0.0.100/24
    10.0.0.101/24 dev eth0
  }
}
vrrp_instance b {
  version 3
  interface eth0
  virtual_router_id 2
  advert_int 0.02
  track_interface {
    peer
  }
  virtual_ipaddress {
    10.0.0.102
  }
}`

// serve runs keepalived on the file $0 until it has all addresses, exits, or has had a second. It prints the addresses.
const serve = `ip link add eth0 type veth peer name peer && ip link set eth0 up && ip link set peer up && ip address add 10.0.0.1/24 dev eth0 || exit
keepalived --dont-fork --vrrp --use-file $0 --pid $0.pid --vrrp_pid $0.vrrp &
for i in 1 2 3 4 5 6 7 8 9 10; do
	sleep 0.1
	[ -e /proc/$! ] && [ $(ip -o -4 address show eth0 | wc -l) -lt 4 ] || break
done
ip -o -4 address show eth0
kill $!
wait`

// TestAcceptsWhatKeepalivedRuns damages each line of a file in turn. Each address that keepalived then serves must be converted.
func TestAcceptsWhatKeepalivedRuns(t *testing.T) {
	machine.Slow(t)
	machine.Need(t, "keepalived", "unshare", "ip")
	machine.Require(t, machine.Root)
	var served atomic.Int32
	t.Cleanup(func() {
		if served.Load() == 0 {
			t.Error("keepalived has served no file")
		}
	})

	lines := strings.Split(twoInstances, "\n")
	for i, line := range lines {
		damaged := []string{"", line + ";", line[:len(line)-1], strings.Replace(line, "/24", "/255.255.255.0", 1)}
		if strings.ContainsAny(line, "{}") {
			damaged = append(damaged, line+"\n}")
		}
		for n, other := range slices.DeleteFunc(damaged, func(other string) bool { return other == line }) {
			text := strings.Join(slices.Replace(slices.Clone(lines), i, i+1, other), "\n") + "\n"
			t.Run(fmt.Sprintf("line %d change %d", i+1, n), func(t *testing.T) {
				t.Parallel()
				addresses := runKeepalived(t, text)
				if len(addresses) == 0 {
					return
				}
				served.Add(1)
				c := convert(t, text)
				for _, a := range addresses {
					if len(c.Errors) > 0 || !strings.Contains(fmt.Sprint(c.Cluster.Groups), a) {
						t.Fatalf("keepalived serves %s with %q in place of %q:\n%v\n%v", a, other, line, c.Errors, c.Warnings)
					}
				}
			})
		}
	}
}

// runKeepalived returns the virtual IPs that keepalived adds in a network namespace of its own.
func runKeepalived(t *testing.T, text string) []string {
	path := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", serve, path).Output()
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`10\.0\.0\.1\d+`).FindAllString(string(out), -1)
}
