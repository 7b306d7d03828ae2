package rehearsal

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/agents/standard"
	"haven/config"
)

func readGroup(t *testing.T, line string) (*config.Cluster, *standard.Reading) {
	t.Helper()
	text := "cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\n[groups]\ng = 'n1 " + line + "'\nother = 'n1 10.0.0.200'\n"
	r, err := standard.Source{File: "haven.toml", Text: text, Node: "n1", RunDir: t.TempDir(), Lenient: true}.Read()
	if r == nil {
		t.Fatal(err)
	}
	return &r.Loaded.Cluster, r
}

func TestWhatIsRehearsed(t *testing.T) {
	const storage = "drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4 "
	for _, c := range []struct {
		line, rehearsed, omitted string
		hasService               bool
	}{
		{"10.0.0.100 exec::/bin/true", "10.0.0.100 exec", "", true},
		{"10.0.0.100 Delay::1 MailTo::root", "10.0.0.100 Delay", "MailTo", false},
		{"10.0.0.100 systemd:no-such-unit", "10.0.0.100 systemd:no-such-unit", "", true},
		{storage + "exec::/bin/true", "exec", "drbddisk Filesystem", true},
		{storage + "nfs::/srv::10.0.0.0/24 10.0.0.100", "10.0.0.100", "drbddisk Filesystem nfs", false},
		{"drbddisk::r0 exec::/bin/true 10.0.0.100", "10.0.0.100", "drbddisk exec", false},
	} {
		cluster, r := readGroup(t, c.line)
		g, _ := cluster.Group("g")
		p := NewPlan(cluster, &g, r.Registry, "n1", "")
		var rehearsed, omitted []string
		for _, r := range p.Resources {
			rehearsed = append(rehearsed, r.Name)
		}
		for _, o := range p.Omitted {
			omitted = append(omitted, o.Resource)
		}
		_, hasService := Coverage(&g, r.Registry)
		got := fmt.Sprint(strings.Join(rehearsed, " "), "|", strings.Join(omitted, " "), "|", hasService)
		if want := fmt.Sprint(c.rehearsed, "|", c.omitted, "|", c.hasService); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.line, got, want)
		}
		if !slices.Contains(p.VirtualIPs, netip.MustParseAddr("10.0.0.200")) {
			t.Errorf("%s: another group's virtual IP is not hidden", c.line)
		}
		if hidden := slices.Contains(p.MountPoints, "/srv"); hidden != strings.Contains(c.line, "/srv") {
			t.Errorf("%s: hides %q", c.line, p.MountPoints)
		}
	}
}

func TestMountPointsAreHiddenBehindLinks(t *testing.T) {
	dir, _ := filepath.EvalSymlinks(t.TempDir())
	must(t, os.MkdirAll(dir+"/real/data", 0o755), os.Symlink("real", dir+"/parent"), os.Symlink("parent/data", dir+"/link"),
		os.Symlink(dir+"/link/", dir+"/chain"))
	for _, name := range []string{"real/data", "parent/data", "link", "chain"} {
		cluster, r := readGroup(t, "Filesystem::/dev/sdb::"+dir+"/"+name+"::ext4")
		got := NewPlan(cluster, &cluster.Groups[0], r.Registry, "n1", "").MountPoints
		if !slices.Equal(got, []string{dir + "/real/data"}) {
			t.Errorf("%s: hides %q", name, got)
		}
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestStamp(t *testing.T) {
	savedVolatile, savedRuntime, savedConfiguration := volatileDirs, runtimeDirs, configurationDirs
	t.Cleanup(func() { volatileDirs, runtimeDirs, configurationDirs = savedVolatile, savedRuntime, savedConfiguration })
	past := time.Now().Add(-time.Hour) // a change within one tick of the kernel's clock has the same time

	for name, c := range map[string]struct {
		change  func() error
		expires bool
	}{
		"a file is edited":                {func() error { return os.WriteFile("etc/app/conf", []byte("b"), 0o644) }, true},
		"a file is removed":               {func() error { return os.Remove("etc/app/conf") }, true},
		"a file is added":                 {func() error { return os.WriteFile("etc/app/more", nil, 0o644) }, true},
		"a directory above is shut":       {func() error { return os.Chmod("var", 0o500) }, true},
		"the log is made read-only":       {func() error { return os.Chmod("var/log/app.log", 0o400) }, true},
		"the log grows":                   {func() error { return os.WriteFile("var/log/app.log", []byte("line"), 0o644) }, false},
		"the service makes its file":      {func() error { return os.WriteFile("var/log/new.log", nil, 0o644) }, false},
		"a volatile file changes":         {func() error { return os.Remove("run/state") }, false},
		"a runtime directory goes":        {func() error { return os.RemoveAll("run/app") }, true},
		"a runtime directory is shut":     {func() error { return os.Chmod("run/app", 0o700) }, true},
		"a PID file goes":                 {func() error { return os.Remove("run/app/pid") }, false},
		"the service makes its directory": {func() error { return os.Mkdir("run/own", 0o755) }, false},
	} {
		dir := t.TempDir()
		t.Chdir(dir)
		volatileDirs, configurationDirs = []string{dir + "/run"}, []string{dir + "/etc"}
		runtimeDirs = volatileDirs
		for _, file := range []string{"etc/app/conf", "var/log/app.log", "run/state", "run/app/pid"} {
			must(t, os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("a"), 0o644))
			must(t, os.Chtimes(file, past, past), os.Chtimes(filepath.Dir(file), past, past))
		}
		written := []string{dir + "/var/log/app.log", dir + "/var/log/new.log", dir + "/run/app/pid", dir + "/run/own"}
		var f Footprint
		f.setPaths(append([]string{dir + "/etc/app/conf", dir + "/run/state"}, written...), written)

		before := f.Stamp()
		must(t, c.change())
		if got := f.Stamp() != before; got != c.expires {
			t.Errorf("%s: expired %t, want %t", name, got, c.expires)
		}
		must(t, os.Chmod("var", 0o755))
	}
}

func TestSocketDirs(t *testing.T) {
	dir, _ := filepath.EvalSymlinks(t.TempDir())
	must(t, os.Mkdir(dir+"/my app", 0o755), os.Symlink("my app", dir+"/link"))
	table := "Num RefCount Protocol Flags Type St Inode Path\n"
	for _, path := range []string{"", "@/tmp/abstract", "private/relative", dir + "/gone/s", dir + "/link/s", dir + "/my app/s"} {
		table += "0000000000000000: 00000002 00000000 00010000 0001 01 4711 " + path + "\n"
	}
	if got := socketDirs(table); !slices.Equal(got, []string{dir + "/my app"}) {
		t.Errorf("got %q", got)
	}
}

func TestOverlaps(t *testing.T) {
	for pair, want := range map[string]bool{
		"10.0.0.1:80 10.0.0.1:80":    true,
		"10.0.0.1:80 0.0.0.0:80":     true,
		"[::]:80 10.0.0.1:80":        true,
		"10.0.0.1:80 10.0.0.1:81":    false,
		"127.0.0.53:53 127.0.0.1:53": false,
		"0.0.0.0:80 [::1]:80":        false,
	} {
		a, b, _ := strings.Cut(pair, " ")
		first, second := Port{Address: netip.MustParseAddrPort(a)}, Port{Address: netip.MustParseAddrPort(b)}
		if first.overlaps(second) != want || second.overlaps(first) != want {
			t.Errorf("%s: want %t", pair, want)
		}
	}
}

func TestTakenPort(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", "127.0.0.1:0")
	must(t, err)
	defer udp.Close()

	for protocol, address := range map[string]net.Addr{"tcp": tcp.Addr(), "udp": udp.LocalAddr()} {
		taken := netip.MustParseAddrPort(address.String())
		wildcard := Footprint{Ports: []Port{{Protocol: protocol, Address: netip.AddrPortFrom(netip.IPv4Unspecified(), taken.Port())}}}
		if found := wildcard.Obstacles("web"); len(found) != 1 || found[0].Code != portTakenCode || found[0].Group != "web" {
			t.Errorf("%s: %v", protocol, found)
		}
		beside := Footprint{Ports: []Port{{Protocol: protocol, Address: netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), taken.Port())}}}
		if found := beside.Obstacles("web"); len(found) != 0 {
			t.Errorf("%s, another address: %v", protocol, found)
		}
	}
}

func FuzzParseSockets(f *testing.F) {
	f.Add("heading\n 0: 0100007F:0050 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 4711 1\n")
	f.Fuzz(func(t *testing.T, table string) {
		for _, p := range parseSockets("tcp", strings.NewReader(table)) {
			if !p.Address.IsValid() {
				t.Errorf("%+v", p)
			}
		}
	})
}
