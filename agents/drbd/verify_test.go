package drbd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/problem"
)

// verified returns the findings for drbddisk in a line on a cluster of these nodes.
func verified(t *testing.T, h *host, c *config.Cluster, line string) []string {
	t.Helper()
	return verifiedUnder(t, config.RequiresFencing, h, c, line)
}

func verifiedUnder(t *testing.T, requires config.Requires, h *host, c *config.Cluster, line string) []string {
	t.Helper()
	g := config.Group{Name: "g", Requires: requires, RequiresExplicit: true}
	for _, n := range c.Nodes {
		if !n.Witness {
			g.Nodes = append(g.Nodes, n.Name)
		}
	}
	for word := range strings.FieldsSeq(line) {
		parts := strings.Split(word, "::")
		g.Resources = append(g.Resources, config.Resource{Name: parts[0], Agent: parts[0], Args: parts[1:]})
	}
	c.Groups = append(c.Groups, g)
	i := slices.IndexFunc(g.Resources, func(r config.Resource) bool { return r.Agent == "drbddisk" })
	warnings := agentstest.Warnings(t, h.agent(), c, &g, i)
	if lacks := agents.WhatIsMissing(t.Context(), h.agent(), &agents.Call{Group: "g", Resource: g.Resources[i]}); lacks != "" {
		warnings = append(warnings, lacks)
	}
	return warnings
}

func pairOf(a, b string) *config.Cluster {
	return &config.Cluster{Nodes: []config.Node{
		{Name: a, Addresses: []string{"192.168.0.1", "10.0.0.11"}}, {Name: b, Addresses: []string{"192.168.0.2", "10.0.0.12"}}},
		Fencing: []config.FenceDevice{{Name: "ipmi", Targets: []string{a, b}}}}
}

// good is a drbd.conf without problems.
const good = `global { usage-count no; }
resource r0 {
	handlers { fence-peer "/usr/bin/haven drbd fence-peer"; after-resync-target "/usr/bin/haven drbd unfence-peer"; }
	disk { fencing resource-and-stonith; on-io-error detach; }
	net { protocol C; after-sb-0pri discard-zero-changes; ko-count 3; }
	options { on-no-data-accessible suspend-io; }
	device /dev/drbd0 minor 0; disk /dev/vdb; meta-disk internal;
	on n1 { address ipv4 10.0.0.11:7788; }
	on n2 { address 10.0.0.12:7788; }
}
`

func TestVerify(t *testing.T) {
	const line = "drbddisk::r0 Filesystem::/dev/drbd0::/srv"
	for _, c := range []struct {
		name, old, new string // what is changed in the good one
		line           string
		want           string // one sentence contains this; empty: nothing is reported
		supplied       bool   // want is reported only for a group that requires nothing
	}{
		{name: "good", old: "#", new: "#"},
		{name: "no such resource", line: "drbddisk::r1", want: "drbd.conf has no resource r1; defined resources: r0"},
		{name: "a host name with a domain", old: "on n2 {", new: "on n2.example.com {"},
		{name: "a host name unlike its node's", old: "on n2 {", new: "on bravo {"},
		{name: "a host that is no node", old: "n2 { address 10.0.0.12", new: "n4 { address 10.0.0.14",
			want: `has "on n4", which matches no node of the cluster (n1, n2)`},
		{name: "a node that is no host", old: "n2 { address 10.0.0.12", new: "n4 { address 10.0.0.14",
			want: `group g may run on n2, but resource r0 has no "on n2"`},
		{name: "not this machine's host name", old: "n2 { address 10.0.0.12", new: "n4 { address 127.0.0.1", want: "by uname -n"},
		{name: "a tiebreaker", old: "on n2 {", new: "on w1 { volume 0 { disk none; } } on n2 {",
			want: "a diskless tiebreaker is not supported"},
		{name: "another's address", old: "10.0.0.12", new: "10.0.0.11", want: "has address 10.0.0.11 for n2, but that is an address of node n1"},
		{name: "a network of its own", old: "10.0.0.12", new: "172.16.0.12"},
		{name: "the wrong device", line: "drbddisk::r0 Filesystem::/dev/drbd1::/srv", want: "Filesystem mounts /dev/drbd1, which is not a device in drbd.conf"},
		{name: "the device of another", old: "resource r0",
			new:  "resource r9 { device /dev/drbd9; on n1 { address 10.0.0.11:1; } on n2 { address 10.0.0.12:1; } }\nresource r0",
			line: "drbddisk::r0 Filesystem::/dev/drbd9::/srv",
			want: "Filesystem mounts /dev/drbd9, which is resource r9 of drbd.conf; " +
				"the group makes this node Primary for a different resource: write drbddisk::r9"},
		{name: "the backing disk", line: "drbddisk::r0 Filesystem::/dev/vdb::/srv", want: "the backing disk of resource r0"},
		{name: "another disk", line: "drbddisk::r0 Filesystem::/dev/vdc::/srv"},
		{name: "by its resource", line: "drbddisk::r0 Filesystem::/dev/drbd/by-res/r0/0::/srv"},
		{name: "mounted too early", line: "Filesystem::/dev/drbd0::/srv drbddisk::r0", want: "before drbddisk makes this node Primary"},
		{name: "policy without a handler", old: `fence-peer "/usr/bin/haven drbd fence-peer";`,
			want: "fencing resource-and-stonith without a fence-peer handler", supplied: true},
		{name: "handler without a policy", old: "fencing resource-and-stonith;",
			want: "has a fence-peer handler, but no fencing policy, so the handler is never called", supplied: true},
		{name: "writes that only one has", old: "resource-and-stonith", new: "resource-only", want: "run haven doctor --yes to write that policy"},
		{name: "policy of DRBD 9", old: "disk { fencing resource-and-stonith; on-io-error detach; }\n	net {", new: "net { fencing resource-and-stonith;"},
		{name: "pacemaker's", old: "/usr/bin/haven drbd fence-peer",
			new: "/usr/lib/drbd/crm-fence-peer.sh", want: "asks Pacemaker, which does not run here", supplied: true},
		{name: "a handler that is not there", old: "/usr/bin/haven drbd fence-peer",
			new: "/usr/local/bin/haven drbd fence-peer", want: "fence-peer: /usr/local/bin/haven was not found on this node"},
		{name: "heartbeat's", old: `fence-peer "/usr/bin/haven drbd fence-peer"`,
			new: `outdate-peer "/usr/lib/heartbeat/drbd-peer-outdater -t 5"`, want: "handler outdate-peer is called fence-peer since DRBD 8.3", supplied: true},
		{name: "two primaries", old: "protocol C;", new: "protocol C; allow-two-primaries;", want: "allow-two-primaries: DRBD then lets both nodes write"},
		{name: "no two primaries", old: "protocol C;", new: "protocol C; allow-two-primaries no;"},
		{name: "protocol A", old: "protocol C;", new: "protocol A;", want: "is lost in a failover; set protocol C"},
		{name: "data thrown away", old: "after-sb-0pri discard-zero-changes", new: "after-sb-1pri discard-secondary",
			want: "after-sb-1pri discard-secondary discards one node's writes without confirmation"},
		{name: "least changes", old: "discard-zero-changes", new: "discard-least-changes", want: "after-sb-0pri discard-least-changes discards"},
		{name: "errors without a disk", old: "on-no-data-accessible suspend-io;", want: "set options { on-no-data-accessible suspend-io; }", supplied: true},
		{name: "errors on purpose", old: "suspend-io", new: "io-error", want: "gives clients I/O errors"},
		{name: "quorum", old: "options {", new: "options { quorum majority;",
			want: "quorum majority is not supported"},
		{name: "at boot", old: "net {", new: "startup { become-primary-on both; } net {",
			want: "become-primary-on makes a node Primary at boot"},
		{name: "pass_on", old: "on-io-error detach", new: "on-io-error pass_on", want: "on-io-error pass_on: a disk error reaches the file system"},
		{name: "usage", old: "usage-count no", new: "usage-count yes", want: "usage-count yes: drbdadm reports to a server"},
		{name: "the default timeouts", old: "ko-count 3;", want: "all writes wait for 42 s"},
		{name: "a long timeout", old: "ko-count 3;", new: "timeout 90;", want: "all writes wait for 63 s"},
		{name: "no timeout", old: "ko-count 3;", new: "ko-count 0;", want: "all writes wait without a limit"},
	} {
		h := newHost(t, "")
		h.put("/proc/sys/kernel/hostname", "n1\n", 0o644)
		if c.line == "" {
			c.line = line
		}
		if c.old != "" && c.old != "#" && !strings.Contains(good, c.old) {
			t.Fatalf("%s: %q is not in it", c.name, c.old)
		}
		h.put("/etc/drbd.conf", "include \"drbd.d/global_common.conf\";\ninclude \"drbd.d/*.res\";\n", 0o644)
		h.put("/etc/drbd.conf", strings.Replace(good, c.old, c.new, 1), 0o644)
		got := verified(t, h, pairOf("n1", "n2"), c.line)
		if c.supplied {
			got = slices.DeleteFunc(got, func(text string) bool { return strings.Contains(text, "just after drbdadm adjust") })
			if len(got) > 0 {
				t.Errorf("%s, which Haven supplies: %s", c.name, strings.Join(got, "\n"))
			}
			got = verifiedUnder(t, config.RequiresNothing, h, pairOf("n1", "n2"), c.line)
		}
		switch {
		case c.want == "" && len(got) > 0:
			t.Errorf("%s: %s", c.name, strings.Join(got, "\n"))
		case c.want != "" && !slices.ContainsFunc(got, func(s string) bool { return strings.Contains(s, c.want) }):
			t.Errorf("%s: want %q in\n%s", c.name, c.want, strings.Join(got, "\n"))
		}
	}
}

func TestAThirdReplicaIsRefused(t *testing.T) {
	h := newHost(t, "")
	h.put("/etc/drbd.conf", strings.Replace(good, "on n2 {", "on n3 { address 10.0.0.13:7788; } on n2 {", 1), 0o644)
	call := h.call()
	call.Cluster = pairOf("n1", "n2")
	call.Definition = &config.Group{Name: "g", Nodes: []string{"n1", "n2"}}
	isRefusal := func(p problem.Problem) bool {
		return p.Level == problem.Crit && strings.Contains(p.Headline, "3 replicas")
	}
	if found := h.agent().Diagnose(t.Context(), call); !slices.ContainsFunc(found, isRefusal) {
		t.Errorf("found %v", found)
	}
}

// TestVerifyNode: what is missing on the node itself.
func TestVerifyNode(t *testing.T) {
	h := newHost(t, "")
	h.put("/etc/drbd.conf", good, 0o644)
	c := pairOf("n1", "n2")
	c.Groups = []config.Group{{Name: "other", Resources: []config.Resource{{Name: "d", Agent: "drbddisk", Args: []string{"r0"}}}}}
	const unnamed = "without a resource name, drbddisk manages every resource of drbd.conf (r0)"
	if got := strings.Join(verified(t, h, c, "drbddisk"), "\n"); !strings.Contains(got, unnamed) {
		t.Errorf("got %s", got)
	}
	// Without a device a peer is known to be dead only if the watchdog guarantees it.
	for requires, want := range map[config.Requires]bool{config.RequiresNothing: true, config.RequiresQuorum: false} {
		c = pairOf("n1", "n2")
		c.Fencing = nil
		if got := strings.Join(verifiedUnder(t, requires, h, c, "drbddisk::r0"), "\n"); strings.Contains(got, "the cluster has no [fencing]") != want {
			t.Errorf("requires %s: got %s", requires, got)
		}
	}
	os.Remove(filepath.Join(h.root, "/etc/drbd.conf"))
	if got := verified(t, h, pairOf("n1", "n2"), "drbddisk::r0"); len(got) != 1 || !strings.Contains(got[0], "there is no /etc/drbd.conf on this node") {
		t.Errorf("got %s", got)
	}
	os.Remove(filepath.Join(h.root, "/usr/sbin/drbdadm"))
	if got := verified(t, h, pairOf("n1", "n2"), "drbddisk::r0"); len(got) != 1 || !strings.Contains(got[0], "install drbd-utils") {
		t.Errorf("got %s", got)
	}
}

// TestConfV9 reads volumes, and addresses inside connections.
func TestConfV9(t *testing.T) {
	c := parseDump(recorded(t, "conf/nine.conf"))
	r, ok := c.Resource("r0")
	if !ok || len(r.Hosts) != 3 {
		t.Fatalf("%+v", c)
	}
	var addresses []string
	for _, a := range r.Hosts[0].Addresses {
		addresses = append(addresses, a.String())
	}
	if got := strings.Join(addresses, " "); got != "10.0.0.11 fd00::11 192.168.9.11" && got != "10.0.0.11 192.168.9.11 fd00::11" {
		t.Errorf("addresses of n1: %s", got)
	}
	if got := strings.Join(r.Hosts[1].Devices, " "); got != "/dev/drbd0 /dev/drbd1" {
		t.Errorf("devices of n2: %s", got)
	}
}

// TestMinors: the kernel is asked only where drbd.conf leaves a doubt.
func TestMinors(t *testing.T) {
	for text, want := range map[string]string{
		good:                          "[0] true",
		recorded(t, "conf/nine.conf"): "[0 1] true",
		"resource r0 { on n1 { device /dev/drbd_r0 minor 7; } }":                                 "[7] true",
		"resource r0 { on n1 { device /dev/drbd_r0; } }":                                         "[-1] false",
		"resource r0 { on n1 { device /dev/drbd0; } on n1 { device /dev/drbd1; } }":              "[1] false",
		"resource r0 { on n2 { device /dev/drbd0; } }":                                           "[] false",
		"resource r0 { floating 10.0.0.1:1 { device /dev/drbd0; } }":                             "[] false",
		"resource r0 { on n1 { device /dev/drbd0; } } }":                                         "[] false",
		"resource r0 { volume 3 { device /dev/drbd3; } volume 4 { device minor 4; } on n1 { } }": "[3 4] true",
	} {
		minors, ok := parseDump(text).minors("r0", "n1")
		if got := fmt.Sprint(minors, ok); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func FuzzConf(f *testing.F) {
	f.Add(good)
	f.Add(recorded(f, "conf/dump-8.4.txt"))
	f.Add(recorded(f, "conf/nine.conf"))
	f.Add(`resource r { on "a b" { address ipv6 [::1]:1; volume 0 { device minor 3`)
	f.Add("a 'b\\'c' {{{{ }; } ;;")
	f.Fuzz(func(t *testing.T, text string) {
		c := parseDump(text)
		cluster := pairOf("n1", "n2")
		g := config.Group{
			Name: "g", Nodes: []string{"n1", "n2"},
			Resources: []config.Resource{{Name: "d", Agent: "drbddisk"}, {Name: "f", Agent: "Filesystem", Args: []string{"/dev/drbd0"}}},
		}
		v := verifier{kernel: &Kernel{Root: t.TempDir()}, conf: c, cluster: cluster, group: &g, resource: g.Resources[0]}
		v.checkResources()
		v.checkFilesystems(0)
		v.checkUsageCount()
	})
}

// TestVerifyNamesAProgramBuiltByHand: what is to be written into drbd.conf has to be there.
func TestVerifyNamesAProgramBuiltByHand(t *testing.T) {
	h := newHost(t, "")
	h.put("/etc/drbd.conf", pairConf, 0o644)
	h.put(localPath, "", 0o755)
	if err := os.Remove(h.root + packagedPath); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(verifiedUnder(t, config.RequiresNothing, h, pairOf("manager", "manager_bak"), "drbddisk::r0"), "\n")
	if !strings.Contains(got, `fence-peer "/usr/local/bin/haven drbd fence-peer"`) || strings.Contains(got, packagedPath) {
		t.Error(got)
	}
}
