package filesystem

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/agents"
	"haven/agents/internal/agentstest"
	"haven/config"
	"haven/internal/process"
)

func TestDefinition(t *testing.T) {
	for _, c := range []struct {
		args   string // as in a line, without the name
		params map[string]string
		want   string // device directory fstype options fsck namedFile kill wait exclusive
		wrong  string
	}{
		{args: "/dev/drbd0::/srv", want: "/dev/drbd0 /srv  [] auto false true 5s true"},
		{args: "/dev/drbd0::/srv/::ext4::noatime,ro", want: "/dev/drbd0 /srv ext4 [noatime ro] auto false true 5s true"},
		{args: "-Ldata::/srv::auto", want: "LABEL=data /srv  [] auto false true 5s true"},
		{args: "/dev/drbd0::/srv::none", want: "/dev/drbd0 /srv  [] auto false true 5s true"},
		{args: "-U 12-34::/srv::xfs", want: "UUID=12-34 /srv xfs [] auto false true 5s true"},
		{args: `LABEL="my data"::/srv`, want: "LABEL=my data /srv  [] auto false true 5s true"},
		{args: "PARTUUID=1::/srv", want: "PARTUUID=1 /srv  [] auto false true 5s true"},
		{args: "filer:/export::/srv", want: "filer:/export /srv  [] auto false true 5s false"},
		{args: "filer:/export::/srv::nfs4::vers=4.2", want: "filer:/export /srv nfs4 [vers=4.2] auto false true 5s false"},
		{args: "//filer/share::/srv::cifs::credentials=/etc/c", want: "//filer/share /srv cifs [credentials=/etc/c] auto false true 5s false"},
		{args: "//filer/share::/srv", want: "//filer/share /srv  [] auto false true 5s false"},
		{args: "tmpfs::/srv::tmpfs::size=1m", want: "tmpfs /srv tmpfs [size=1m] auto false true 5s false"},
		{args: "/srv/www::/var/www::none::bind", want: "/srv/www /var/www  [bind] auto false true 5s false"},
		{args: "/srv/www::/var/www::bind", want: "/srv/www /var/www  [bind] auto false true 5s false"},
		{args: "/srv/www::/var/www::none::rbind,ro", want: "/srv/www /var/www  [rbind ro] auto false true 5s false"},
		{args: "/dev/sdb::/srv::gfs2", want: "/dev/sdb /srv gfs2 [] auto false true 5s false"},
		{args: "pool/data::/srv::zfs", want: "pool/data /srv zfs [] auto false true 5s true"},
		{args: "user@host:/x::/srv::fuse.sshfs", want: "user@host:/x /srv fuse.sshfs [] auto false true 5s false"},
		{params: map[string]string{"device": "[2001:db8::1]:/x", "directory": "/srv", "fstype": "nfs"},
			want: "[2001:db8::1]:/x /srv nfs [] auto false true 5s false"},
		{params: map[string]string{"device": "/dev/x", "directory": "/srv", "fsck": "no", "check": "writable", "kill": "no", "stop_wait": "50s"},
			want: "/dev/x /srv  [] no true false 50s true"},
		{params: map[string]string{"device": "/dev/x", "directory": "/srv", "run_fsck": "force", "OCF_CHECK_LEVEL": "10", "force_unmount": "false"},
			want: "/dev/x /srv  [] force false false 5s true"},
		{args: "/dev/x::/srv", params: map[string]string{"check": "20", "device": "/dev/x"}, want: "/dev/x /srv  [] auto true true 5s true"},

		{args: "/dev/x", wrong: "no device or no directory"},
		{wrong: "no device or no directory"},
		{args: "/dev/x::srv", wrong: "expected an absolute path"},
		{args: "/dev/x::/", wrong: "the root file system cannot be a resource"},
		{args: "/dev/x::/a::ext4::ro::x", wrong: "got 5 arguments"},
		{args: "/dev/x::/a::ro", wrong: "write auto::ro"}, // /dev/x::/a::::ro
		{args: "/dev/x::/a::ext4,ro", wrong: "looks like options"},
		{args: "sdb1::/a", wrong: "expected a path, LABEL="},
		{args: "LABEL=::/a", wrong: "no value after LABEL="},
		{args: "-t ext4::/a", wrong: "the only mount options accepted"},
		{args: "srv::/a::bind", wrong: "absolute path of the directory to bind"},
		{args: "/a::/a::bind", wrong: "bound to itself"},
		{args: "/dev/x::/a::ext4::remount,ro", wrong: "changes an existing mount"},
		{args: "/dev/x::/a::ext4::-o ro", wrong: "as for mount -o"},
		{args: "/dev/x::/a", params: map[string]string{"device": "/dev/y"}, wrong: "device is given twice"},
		{args: "/dev/x::/a", params: map[string]string{"chek": "1"}, wrong: "unknown parameter; known: device"},
		{args: "/dev/x::/a", params: map[string]string{"check": "30"}, wrong: "expected mounted or writable"},
		{args: "/dev/x::/a", params: map[string]string{"kill": "9"}, wrong: "expected yes or no"},
		{args: "/dev/x::/a", params: map[string]string{"stop_wait": "-1s"}, wrong: "must not be negative"},
		{args: "/dev/x::/a", params: map[string]string{"fsck": "maybe"}, wrong: "expected auto, force or no"},
		{args: "/dev/x::/a::xfs", params: map[string]string{"fsck": "force"}, wrong: "only ext2, ext3 and ext4"},
	} {
		r := config.Resource{Name: "fs", Agent: "Filesystem", Params: c.params}
		if c.args != "" {
			r.Args = strings.Split(c.args, "::")
		}
		d, err := parseDefinition(r)
		if c.wrong != "" {
			if err == nil || !strings.Contains(err.Error(), c.wrong) {
				t.Errorf("%s %v: %v, want an error with %q", c.args, c.params, err, c.wrong)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s %v: %v", c.args, c.params, err)
			continue
		}
		got := strings.Join([]string{d.device, d.directory, d.fstype, "[" + strings.Join(d.options, " ") + "]", d.fsck,
			text(d.namedFile), text(d.kill), d.stopWait.String(), text(d.exclusive())}, " ")
		if got != c.want {
			t.Errorf("%s %v: %s, want %s", c.args, c.params, got, c.want)
		}
		if New().Metadata(r).Exclusive != d.exclusive() {
			t.Errorf("%s: the agent says otherwise", c.args)
		}
	}
	if d, err := parseDefinition(config.Resource{Args: []string{"/dev/x", "/a"}, StopTimeout: 6 * time.Second}); err != nil || d.stopWait != 3*time.Second {
		t.Errorf("stop_wait is %v (%v), want half of the stop timeout", d.stopWait, err)
	}
}

func text(b bool) string {
	if b {
		return "true"
	}
	return "false"
}

func FuzzDefinition(f *testing.F) {
	f.Add("/dev/drbd0::/srv::ext4::noatime", "fsck", "auto")
	f.Add("-Lx::/srv", "check", "20")
	f.Add("host:/x::/srv::none::bind", "device", "/x")
	f.Fuzz(func(t *testing.T, args, name, value string) {
		d, err := parseDefinition(config.Resource{Args: strings.Split(args, "::"), Params: map[string]string{name: value}})
		if err != nil {
			return
		}
		if d.device == "" || !strings.HasPrefix(d.directory, "/") || d.directory == "/" ||
			strings.HasPrefix(d.device, "-") && d.kind != kindNetwork && d.kind != kindMemory {
			t.Errorf("took %q %q=%q: %+v", args, name, value, d)
		}
	})
}

const listing = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
30 22 0:20 / /proc rw - proc proc rw
40 22 147:0 / /srv rw,noatime shared:5 master:2 - ext4 /dev/drbd0 rw,errors=remount-ro
41 40 0:40 / /srv/tmp rw - tmpfs tmpfs rw,size=1k
42 22 147:0 /www /var/www ro - ext4 /dev/drbd0 rw,errors=remount-ro
43 22 0:50 / /mnt/a\040b\011c\134d rw - nfs4 filer:/ex\040port rw
44 40 0:60 / /srv rw - overlay overlay ro,lowerdir=/a:/b
45 22 0:61 / /e rw -  tmpfs  rw
`

func TestTable(t *testing.T) {
	if _, err := parseTable([]byte(listing)); err == nil || !strings.Contains(err.Error(), "unexpected line") {
		t.Errorf("a line without a type: %v", err)
	}
	good := strings.Replace(listing, "-  tmpfs  rw", "- tmpfs  rw", 1)
	m, err := parseTable([]byte(good))
	if err != nil {
		t.Fatal(err)
	}
	if x := m[5]; x.Point != "/mnt/a b\tc\\d" || x.Source != "filer:/ex port" || x.FSType != "nfs4" {
		t.Errorf("got %+v", x)
	}
	if x := m[7]; x.Source != "" || x.SuperOptions != "rw" {
		t.Errorf("empty source: %+v", x)
	}
	for _, c := range []struct {
		path string
		id   int
		dev  string
		root string
	}{
		{"/", 22, "8:1", "/"}, {"/etc", 22, "8:1", "/etc"}, {"/srvx", 22, "8:1", "/srvx"},
		{"/srv", 44, "0:60", "/"}, {"/srv/tmp", 44, "0:60", "/tmp"}, // 41 is hidden by 44
		{"/var/www", 42, "147:0", "/www"}, {"/var/www/x/y", 42, "147:0", "/www/x/y"},
	} {
		x, ok := m.covering(c.path)
		dev, root, ok2 := m.location(c.path)
		if !ok || !ok2 || x.ID != c.id || dev != c.dev || root != c.root {
			t.Errorf("%s: %d %s %s", c.path, x.ID, dev, root)
		}
	}
	var order []int
	for _, x := range m.unmountOrder([]mount{m[2], m[4]}) {
		order = append(order, x.ID)
	}
	if want := []int{42, 44, 41, 40}; len(order) != 4 || order[0] != want[0] || order[1] != want[1] || order[2] != want[2] || order[3] != want[3] {
		t.Errorf("order %v, want %v", order, want)
	}
	if _, ok := (mountTable{}).covering("/x"); ok {
		t.Error("an empty table has a root")
	}
}

// TestNetworkMount: the kernel shows the subdirectory of a CIFS share as the
// root, and that of an NFS export in the source.
func TestNetworkMount(t *testing.T) {
	for _, c := range []struct {
		device, line string
		want         bool
	}{
		{"//nas/data", "/ /mnt rw - cifs //nas/data rw", true},
		{"//nas/data/", "/ /mnt rw - cifs //nas/data rw", true},
		{"//nas/data/sub", "/sub /mnt rw - cifs //nas/data/sub rw", true},
		{"//nas/data/a/b/", "/a/b /mnt rw - smb3 //nas/data/a/b rw", true},
		{"//nas/data/my\u0020files", "/my\\040files /mnt rw - cifs //nas/data/my\\040files rw", true},
		{"//nas/data/b", "/b /mnt rw - cifs //nas/data/a rw", true}, // a is mounted too, and was first
		{"//nas/data", "/ /mnt rw - cifs //nas/data/a rw", true},
		{"//nas/data/a", "/b /mnt rw - cifs //nas/data/a rw", false},
		{"//nas/data/sub", "/ /mnt rw - cifs //nas/data/sub rw", true}, // /data is closed to this user
		{"//nas/data", "/sub /mnt rw - cifs //nas/data rw", false},
		{"//nas/other", "/ /mnt rw - cifs //nas/data rw", false},
		{"filer:/export/sub", "/ /mnt rw - nfs4 filer:/export/sub rw", true},
		{"filer:/export", "/sub /mnt rw - nfs4 filer:/export rw", false}, // a part of it, bound
	} {
		d, err := parseDefinition(config.Resource{Args: []string{c.device, "/mnt"}})
		if err != nil {
			t.Fatal(err)
		}
		table, err := parseTable([]byte("50 22 0:50 " + c.line))
		if err != nil {
			t.Fatal(err)
		}
		if x := (device{path: c.device}); x.matches(d, table[0]) != c.want {
			t.Errorf("%s is mounted by %q: %t, want %t", c.device, c.line, !c.want, c.want)
		}
	}
}

// nfs is a kernel that mounts by a table in a file. It shows what is bound from a
// mount of NFS as the kernel does: / is the root, and the source has the rest.
type nfs struct {
	proc  string
	lines []string
}

func (n *nfs) write() error {
	return os.WriteFile(n.proc+"/thread-self/mountinfo", []byte(strings.Join(n.lines, "")), 0o600)
}

func (n *nfs) Run(_ context.Context, c process.Command) (process.Output, error) {
	point := c.Args[len(c.Args)-1]
	if filepath.Base(c.Path) == "mount" {
		n.lines = append(n.lines, "60 22 0:50 / "+point+" rw - nfs4 filer:/x/www rw\n")
	} else {
		n.lines = slices.DeleteFunc(n.lines, func(line string) bool { return strings.Fields(line)[4] == point })
	}
	return process.Output{}, n.write()
}

func (n *nfs) Spawn(context.Context, process.Command) (int, error) { return 0, errors.ErrUnsupported }

// TestBoundNFS: a directory of an NFS mount that is bound to another place is
// known there.
func TestBoundNFS(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	a := New()
	a.Proc, a.Dir = dir+"/proc", dir+"/run"
	if err := errors.Join(os.MkdirAll(a.Proc+"/thread-self/ns", 0o700),
		os.Symlink("mnt:[1]", a.Proc+"/thread-self/ns/mnt"), os.MkdirAll(dir+"/x/www", 0o700)); err != nil {
		t.Fatal(err)
	}
	kernel := &nfs{proc: a.Proc, lines: []string{"22 1 8:1 / / rw - ext4 /dev/sda1 rw\n", "50 22 0:50 / " + dir + "/x rw - nfs4 filer:/x/ rw\n"}}
	if err := kernel.write(); err != nil {
		t.Fatal(err)
	}
	c := &agents.Call{
		Resource: config.Resource{Args: []string{dir + "/x/www", dir + "/bound", "none", "bind"}}, Runner: kernel,
		Purpose: agents.Probe, // only the mount table is simulated
		Log:     slog.New(slog.DiscardHandler),
	}
	want := func(what string, operation func(context.Context, *agents.Call) agents.Report, state agents.Outcome, mounts int) {
		t.Helper()
		if r := operation(t.Context(), c); r.Outcome != state || len(kernel.lines) != mounts {
			t.Fatalf("%s: %s (%s), want %s; mounted:\n%s", what, r.Outcome, r.Reason, state, strings.Join(kernel.lines, ""))
		}
	}
	want("probe", a.Monitor, agents.Stopped, 2)
	want("start", a.Start, agents.Running, 3)
	want("monitor", a.Monitor, agents.Running, 3)
	want("stop", a.Stop, agents.Stopped, 2)
	// A mount that the kernel names differently is still unmounted.
	c.Resource.Args = []string{"alias:/x/www", dir + "/bound", "nfs4"}
	want("start by another name", a.Start, agents.Failed, 3)
	want("probe by another name", a.Monitor, agents.Failed, 3)
	want("stop by another name", a.Stop, agents.Stopped, 2)
}

func TestOwnTable(t *testing.T) {
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		t.Fatal(err)
	}
	m, err := parseTable(b)
	if err != nil || len(m) != strings.Count(string(b), "\n") {
		t.Fatalf("%d mounts, %v", len(m), err)
	}
	if top, ok := m.covering("/proc/self"); !ok || top.FSType != "proc" {
		t.Errorf("/proc is covered by %v", top)
	}
}

func FuzzTable(f *testing.F) {
	f.Add(listing, "/srv/tmp")
	f.Add("1 1 0:1 / / rw - a b c\n", "/")
	f.Add(`5 4 0:1 / /\040\1\134 rw - a \000 c`, "/ ")
	f.Fuzz(func(t *testing.T, text, path string) {
		m, err := parseTable([]byte(text))
		if err != nil {
			return
		}
		m.covering(path)
		m.location(path)
		if n := len(m.unmountOrder(m)); n > len(m) {
			t.Errorf("%d of %d mounts", n, len(m))
		}
	})
}

func TestEncode(t *testing.T) {
	if got := udevEncode("my data/ü-1_x"); got != `my\x20data\x2fü-1_x` {
		t.Errorf("got %s", got)
	}
}

// TestLacks: anything missing is reported before mounting, unless an earlier resource
// may provide it.
func TestLacks(t *testing.T) {
	bin, proc := t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(bin+"/mount", nil, 0o700), os.WriteFile(proc+"/filesystems", []byte("nodev\ttmpfs\n\text4\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	a := &Agent{Proc: proc, Path: []string{bin}}
	drbd, address := config.Resource{Agent: "drbddisk", Args: []string{"r0"}}, config.Resource{Agent: "IPaddr2", Args: []string{"10.0.0.100"}, Address: true}
	for _, c := range []struct {
		args    string
		earlier []config.Resource
		want    string
	}{
		{"/dev/null0::/srv::ext4", nil, "/dev/null0: no such device on this node"},
		{"/dev/null0::/srv::ext4", []config.Resource{address}, "/dev/null0: no such device on this node"},
		{"/dev/null0::/srv::ext4", []config.Resource{address, drbd}, ""},
		{"LABEL=data::/srv::ext4", nil, ""}, // nobody may look for it
		{"/x::/c::bind", nil, ""},
		{"filer:/x::/y::nfs4", nil, "nfs-common"},
		{"tmpfs::/y::tmpfs", nil, ""},
	} {
		got := agents.WhatIsMissing(t.Context(), a, &agents.Call{Resource: config.Resource{Args: strings.Split(c.args, "::")}, Earlier: c.earlier})
		if c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.args, got, c.want)
		}
	}
	a.Path = nil
	if got := agents.WhatIsMissing(t.Context(), a, &agents.Call{Resource: config.Resource{Args: []string{"/dev/x", "/y"}}}); !strings.Contains(got,
		"mount was not found on this node") {
		t.Errorf("without mount: %q", got)
	}
}

func TestVerify(t *testing.T) {
	etc := t.TempDir()
	fstab := "# comment\n/dev/sda1 / ext4 defaults 0 1\nLABEL=\"data\" /data xfs defaults\n/dev/b\\040c /b\\040c ext4\n/dev/drbd0 /srv ext4 rw,noauto 0 0\n\n"
	if err := os.WriteFile(etc+"/fstab", []byte(fstab), 0o600); err != nil {
		t.Fatal(err)
	}
	a := &Agent{Proc: t.TempDir(), Etc: etc}
	verify := func(args string) string {
		return strings.Join(agentstest.Warnings(t, a, nil, &config.Group{Resources: []config.Resource{{Args: strings.Split(args, "::")}}}, 0), "\n")
	}
	for _, c := range []struct{ args, want string }{
		{"/dev/drbd0::/srv::ext4", ""},
		{"/dev/drbd0::/data::ext4", "mounts this file system at boot"},
		{"LABEL=data::/x", "mounts this file system at boot"},
		{"/dev/b c::/x", "mounts this file system at boot"},
		{"/x::/b c::bind", "mounts this file system at boot"},
	} {
		if got := verify(c.args); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", c.args, got, c.want)
		}
	}
	for link, to := range map[string]string{"1": "mnt:[1]", "self": "mnt:[2]"} {
		if err := os.MkdirAll(a.Proc+"/"+link+"/ns", 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(to, a.Proc+"/"+link+"/ns/mnt"); err != nil {
			t.Fatal(err)
		}
	}
	if got := verify("/dev/x::/y"); !strings.Contains(got, "its own mount namespace") {
		t.Errorf("in a namespace: %q", got)
	}
}

// TestKernelHolders: holders that no signal can remove are reported.
func TestKernelHolders(t *testing.T) {
	a := &Agent{Proc: t.TempDir(), Sys: t.TempDir()}
	for name, text := range map[string]string{
		a.Proc + "/net/rpc/nfsd.export/content":  "#path domain(flags)\n/srv/a\\040b\t*(rw,fsid=0)\n/srvx\t*(rw)\n",
		a.Proc + "/fs/nfsd/exports":              "# Version 1.1\n/srv/a\\040b\t*(rw)\n",
		a.Proc + "/swaps":                        "Filename\tType\n/srv/swap file 1 0 -2\n",
		a.Sys + "/block/loop3/loop/backing_file": "/srv/image\n",
		a.Sys + "/block/loop4/loop/backing_file": "/other\n",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	v := view{mounts: mountTable{{Point: "/over", FSType: "overlay", SuperOptions: `rw,lowerdir=/usr:/srv/l\040w,upperdir=/up`}}}
	got := strings.Join(a.kernelHolders([]string{"/srv"}, []view{v}), "; ")
	want := "the NFS server exports /srv/a b (stop it first: in the group's line it belongs after the file system); " +
		"/srv/swap is in use as swap; the loop device /dev/loop3 is backed by /srv/image; the overlay on /over uses /srv/l w"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestShellIsHungUp(t *testing.T) {
	// Under nohup the shell would inherit an ignored SIGHUP. A signal that is caught gets its default action in a child.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	cmd := exec.CommandContext(t.Context(), "sh", "-c", "trap '' TERM; echo; read line")
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = out.Read(make([]byte, 1)) // the trap is set
	p, err := process.Read(cmd.Process.Pid)
	if err == nil {
		err = holder{Process: p}.terminate(syscall.SIGTERM)
	}
	in.Close()
	_ = cmd.Wait() // its status is checked below
	if status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); err != nil || status.Signal() != syscall.SIGHUP {
		t.Errorf("the shell ended with %v, %v", cmd.ProcessState, err)
	}
}
