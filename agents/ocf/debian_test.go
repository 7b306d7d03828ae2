package ocf_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"haven/agents"
	"haven/agents/ocf"
	"haven/agents/standard"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/internal/clock"
	"haven/internal/diag"
	"haven/internal/process"
	"haven/problem"
	"haven/resources"
	"haven/test/support/machine"
)

// node is a Manager on which Debian's own agents run, as in the daemon.
type node struct {
	*resources.Manager
	t        *testing.T
	dir      string
	registry *agents.Registry
	results  chan protocol.Result
	id       uint64
}

func newNode(t *testing.T) *node {
	n := &node{t: t, dir: t.TempDir(), results: make(chan protocol.Result, 1)}
	n.registry = standard.New(standard.Options{
		Dir: n.dir, ResourceDirs: []string{t.TempDir()}, InitDir: t.TempDir(),
		Programs: resources.Programs{Purpose: "meta-data"},
	})
	n.Manager = resources.New(resources.Options{
		Node: "n1", Boot: "b", Dir: n.dir, Registry: n.registry, Log: slog.New(slog.DiscardHandler),
		Deliver: func(e protocol.Event) {
			if r, ok := e.(protocol.Result); ok {
				if strings.HasPrefix(r.Reason, "see the output") {
					t.Errorf("%s has no cause: %s", r.Action, r.Output)
				}
				r.Reason = diag.Join(r.Reason, r.Output) // as root sees it
				n.results <- r
			}
		},
		Now: func() clock.Instant {
			var b, r unix.Timespec
			_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &b)
			_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &r)
			return clock.Instant{Boot: time.Duration(b.Nano()), Raw: time.Duration(r.Nano())}
		},
	})
	t.Cleanup(n.Close)
	return n
}

// resource is a definition, completed and checked as a configuration is.
func (n *node) resource(agent string, params ...string) config.Resource {
	n.t.Helper()
	r := config.Resource{Name: "r", Agent: "ocf:heartbeat:" + agent, Args: params}
	c := config.Cluster{Groups: []config.Group{{Name: "g", Resources: []config.Resource{r}}}}
	for _, p := range agents.Complete(&c, n.registry) {
		if p.Level == problem.Crit {
			n.t.Fatal(p)
		}
	}
	return c.Groups[0].Resources[0]
}

func (n *node) do(action api.Action, r config.Resource) protocol.Result {
	n.t.Helper()
	n.id++
	timeout := map[api.Action]time.Duration{api.Start: r.StartTimeout, api.Stop: r.StopTimeout,
		api.Monitor: r.MonitorTimeout, api.Probe: r.MonitorTimeout}[action]
	n.Run(protocol.Operation{ID: n.id, Action: action, Group: "g", Resource: r, Timeout: timeout})
	select {
	case res := <-n.results:
		return res
	case <-time.After(timeout + 15*time.Second):
		n.t.Fatalf("%s gave no result", action)
		return protocol.Result{}
	}
}

// want runs an operation and expects the given words in the reason.
func (n *node) want(outcome api.Outcome, action api.Action, r config.Resource, words ...string) {
	n.t.Helper()
	res := n.do(action, r)
	if res.Outcome != outcome {
		n.t.Errorf("%s: %s, want %s: %s", action, res.Outcome, outcome, res.Reason)
	}
	for _, w := range words {
		if !strings.Contains(res.Reason, w) {
			n.t.Errorf("%s: reason %q, want %q in it", action, res.Reason, w)
		}
	}
}

// cycle takes a resource up and down, each twice, and leaves it running when up is set.
func (n *node) cycle(r config.Resource, up bool) {
	n.t.Helper()
	n.want(api.Stopped, api.Probe, r)
	n.want(api.Stopped, api.Stop, r)
	for range 2 {
		n.want(api.Running, api.Start, r)
		if n.t.Failed() {
			n.t.FailNow()
		}
		n.want(api.Running, api.Start, r)
		n.want(api.Running, api.Monitor, r)
		n.want(api.Running, api.Probe, r)
		n.want(api.Stopped, api.Stop, r)
		n.want(api.Stopped, api.Stop, r)
		n.want(api.Stopped, api.Monitor, r)
		n.want(api.Stopped, api.Probe, r)
	}
	if up {
		n.want(api.Running, api.Start, r)
	}
	if n.t.Failed() {
		n.t.FailNow()
	}
}

func write(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute) // enough to make a database on a busy machine
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func TestDebianDummy(t *testing.T) {
	t.Parallel()
	needAgents(t)
	n := newNode(t)
	r := n.resource("Dummy")
	n.cycle(r, true)
	// Its state is where the daemon made the directory, under the name of this resource.
	state := "/run/resource-agents/Dummy-r_g.state"
	if err := os.Remove(state); err != nil {
		t.Fatal(err)
	}
	n.want(api.Stopped, api.Monitor, r, "exit code 7 (not running)")
	n.want(api.Running, api.Start, r)
	n.want(api.Stopped, api.Stop, r)
}

// runOnly runs programs as the daemon does, and spawns none.
type runOnly struct{ resources.Programs }

func (runOnly) Spawn(context.Context, process.Command) (int, error) { return 0, unix.ENOSYS }

// TestDebianDirectories: an agent finds the directories that its library has when nobody sets any. It can make its
// directory below /var/run, which a boot has emptied.
func TestDebianDirectories(t *testing.T) {
	t.Parallel()
	needAgents(t)
	const directories = `OCF_ROOT=/usr/lib/ocf; . $OCF_ROOT/lib/heartbeat/ocf-shellfuncs
		set | grep -E '^(INITDIR|HA_[A-Z_]*(DIR|VAR|TMP|BIN)[A-Z_]*)=' | sort`
	root := t.TempDir()
	path := filepath.Join(root, "resource.d/acme/directories")
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	script := "#!/bin/sh\n" + directories + " >" + root + "/found\nocf_mkstatedir root 755 /var/run/after-a-boot\n"
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}

	agent, _, err := (&ocf.Tree{Root: root}).Find("ocf:acme:directories")
	if err != nil {
		t.Fatal(err)
	}
	call := &agents.Call{Group: "g", Resource: config.Resource{Name: "r"}, Runner: runOnly{}}
	if r := agent.Start(t.Context(), call); r.Outcome != agents.Running {
		t.Errorf("%s: %s", r.Outcome, r.Reason)
	}
	found, err := os.ReadFile(filepath.Join(root, "found"))
	if want := run(t, "env", "-i", "sh", "-c", directories); err != nil || string(found) != want {
		t.Errorf("the agent has\n%s\nwant\n%s\n%v", found, want, err)
	}
}

func TestDebianSymlink(t *testing.T) {
	t.Parallel()
	needAgents(t)
	n := newNode(t)
	dir := t.TempDir()
	target, link := write(t, filepath.Join(dir, "target"), "x"), filepath.Join(dir, "link")
	r := n.resource("symlink", "target="+target, "link="+link)
	n.cycle(r, true)
	if got, err := os.Readlink(link); err != nil || got != target {
		t.Errorf("link to %q: %v", got, err)
	}
	n.want(api.Stopped, api.Stop, r)
	write(t, link, "somebody's file")
	n.want(api.Unable, api.Start, r, "start: exit code 5", "exists but is not a symbolic link")
	if b, _ := os.ReadFile(link); string(b) != "somebody's file" {
		t.Errorf("the file is now %q", b)
	}
}

func TestDebianIPaddr2(t *testing.T) {
	t.Parallel()
	needAgents(t)
	n := newNode(t)
	veth := netlink.NewVeth(netlink.LinkAttrs{Name: "ocf0"})
	veth.PeerName = "ocf1"
	if err := netlink.LinkAdd(veth); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = netlink.LinkDel(veth) })
	run(t, "ip", "link", "set", "ocf0", "up")
	run(t, "ip", "link", "set", "ocf1", "up")
	run(t, "ip", "address", "add", "10.9.9.1/24", "dev", "ocf0")
	r := n.resource("IPaddr2", "ip=10.9.9.9", "cidr_netmask=24", "arp_count=1") // the interface is found
	has := func() bool {
		return strings.Contains(run(t, "ip", "-4", "address", "show", "dev", "ocf0"), "10.9.9.9/24")
	}
	n.cycle(r, true)
	if !has() {
		t.Error("the address is not there")
	}
	run(t, "ip", "address", "del", "10.9.9.9/24", "dev", "ocf0")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	n.want(api.Stopped, api.Stop, r)
	if has() {
		t.Error("the address is still there")
	}
	r = n.resource("IPaddr2", "ip=10.9.9.9", "nic=nowhere")
	n.want(api.Stopped, api.Probe, r)
	n.want(api.Failed, api.Start, r, "exit code 6 (not configured correctly)", ": [findif] failed", "on every node")
	n.want(api.Stopped, api.Stop, r)
}

func TestDebianFilesystem(t *testing.T) {
	t.Parallel()
	needAgents(t, "/sbin/modprobe", "/usr/bin/fuser")
	n := newNode(t)
	dir := t.TempDir()
	source, target := filepath.Join(dir, "source"), filepath.Join(dir, "target")
	for _, d := range []string{source, target} {
		if err := os.Mkdir(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write(t, filepath.Join(source, "file"), "data")
	r := n.resource("Filesystem", "device="+source, "directory="+target, "fstype=none", "options=bind", "OCF_CHECK_LEVEL=20")
	if !r.Exclusive {
		t.Error("it is not exclusive")
	}
	n.cycle(r, true)
	if b, err := os.ReadFile(filepath.Join(target, "file")); err != nil || string(b) != "data" {
		t.Errorf("%q, %v", b, err)
	}
	run(t, "umount", target)
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	n.want(api.Stopped, api.Stop, r)

	// Without modprobe the agent returns "not installed", even for a stop, mounted or
	// not. That is not a successful stop.
	n.want(api.Running, api.Start, r)
	program, err := filepath.EvalSymlinks("/sbin/modprobe")
	if err == nil {
		err = unix.Mount("/dev/null", program, "", unix.MS_BIND, "") // in this namespace only
	}
	if err != nil {
		t.Fatal(err)
	}
	n.want(api.Unable, api.Stop, r, "stop: exit code 5 (a required component is not installed)")
	if _, err := os.Stat(filepath.Join(target, "file")); err != nil {
		t.Errorf("it is no longer mounted, which would have been a good stop: %v", err)
	}
	if err := unix.Unmount(program, 0); err != nil {
		t.Fatal(err)
	}
	n.want(api.Stopped, api.Stop, r)

	r = n.resource("Filesystem", "device="+source+"/nowhere", "directory="+target, "fstype=none", "options=bind")
	n.want(api.Failed, api.Start, r, "start: exit code")
}

// TestDebianNotInstalled: on a node without the program a probe finds nothing,
// and a start reports that it cannot work.
func TestDebianNotInstalled(t *testing.T) {
	needAgents(t)
	n := newNode(t)
	r := n.resource("mysql", "binary=/nowhere/mysqld")
	n.want(api.Stopped, api.Probe, r)
	n.want(api.Failed, api.Start, r, "exit code 5 (a required component is not installed)", "a retry on this node would not help")
}

// serverDir is a directory that servers can read as any user.
func serverDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/run", "server-")
	if err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func apacheConf(t *testing.T, dir string) string {
	t.Helper()
	return write(t, filepath.Join(dir, "apache.conf"), fmt.Sprintf(`
ServerRoot %[1]s
ServerName localhost
PidFile %[1]s/apache.pid
ErrorLog %[1]s/error.log
Listen 127.0.0.1:8088
DocumentRoot %[1]s
LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so
LoadModule authz_core_module /usr/lib/apache2/modules/mod_authz_core.so
LoadModule status_module /usr/lib/apache2/modules/mod_status.so
User www-data
Group www-data
<Location /server-status>
SetHandler server-status
</Location>
`, dir))
}

func TestDebianApache(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	needAgents(t, "/usr/sbin/apache2", "/usr/bin/curl")
	n := newNode(t)
	dir := serverDir(t)
	conf := apacheConf(t, dir)
	r := n.resource("apache", "configfile="+conf, "httpd=/usr/sbin/apache2", "statusurl=http://127.0.0.1:8088/server-status", "client=curl")
	n.cycle(r, true)
	if page := get(t, "http://127.0.0.1:8088/server-status"); !strings.Contains(page, "Apache Server Status") {
		t.Errorf("got %.200q", page)
	}
	pids := strings.Fields(run(t, "cat", filepath.Join(dir, "apache.pid")))
	run(t, "sh", "-c", "kill -9 "+pids[0]+" && pkill -9 -P "+pids[0]+"; pkill -9 apache2; while pgrep apache2 >/dev/null; do sleep 0.05; done")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)

	// One that does not answer: the monitor is killed at its deadline, and what it has started too.
	run(t, "sh", "-c", "pkill -STOP apache2")
	slow := r
	slow.MonitorTimeout = 2 * time.Second
	began := time.Now()
	n.want(api.Failed, api.Monitor, slow, "timed out after 2s")
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("the monitor took %s", took)
	}
	nothingLeft(t, "curl.*8088")
	run(t, "sh", "-c", "pkill -CONT apache2")
	n.want(api.Running, api.Monitor, r)
	n.want(api.Stopped, api.Stop, r)
	nothingLeft(t, "apache2")

	// The agent waits for a server that has ended at once; its time is limited all the same.
	write(t, conf, "Nonsense on\n")
	r.StartTimeout = 15 * time.Second // on a busy machine the agent needs several seconds to begin waiting
	n.want(api.Failed, api.Start, r, "start: timed out after 15s", "waiting for apache")
	n.want(api.Stopped, api.Probe, r)
}

func get(t *testing.T, url string) string {
	t.Helper()
	client := http.Client{Timeout: 5 * time.Second}
	res, err := client.Get(url)
	if err != nil {
		t.Error(err)
		return ""
	}
	defer res.Body.Close()
	b, _ := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	return string(b)
}

// nothingLeft checks that no process has the text in its command line.
func nothingLeft(t *testing.T, name string) {
	t.Helper()
	if out, _ := exec.Command("pgrep", "-af", name).Output(); len(out) > 0 {
		t.Errorf("left running: %s", out)
	}
}

func TestDebianNginx(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	needAgents(t, "/usr/sbin/nginx", "/usr/bin/curl")
	n := newNode(t)
	dir := t.TempDir()
	conf := write(t, filepath.Join(dir, "nginx.conf"), fmt.Sprintf(`
pid %[1]s/nginx.pid;
error_log %[1]s/error.log;
events {}
http {
  access_log off;
  client_body_temp_path %[1]s/a; proxy_temp_path %[1]s/b; fastcgi_temp_path %[1]s/c; uwsgi_temp_path %[1]s/d; scgi_temp_path %[1]s/e;
  server { listen 127.0.0.1:8089; location / { return 200 "it serves\n"; } }
}
`, dir))
	r := n.resource("nginx", "configfile="+conf, "httpd=/usr/sbin/nginx", "status10url=http://127.0.0.1:8089/", "status10regex=it serves", "OCF_CHECK_LEVEL=10")
	n.cycle(r, true)
	if page := get(t, "http://127.0.0.1:8089/"); page != "it serves\n" {
		t.Errorf("got %q", page)
	}
	run(t, "sh", "-c", "pkill -9 nginx; while pgrep nginx >/dev/null; do sleep 0.05; done")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	n.want(api.Stopped, api.Stop, r)
	nothingLeft(t, "nginx")

	// The port is in use: the start fails with the agent's message.
	l, err := net.Listen("tcp", "127.0.0.1:8089")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n.want(api.Failed, api.Start, r, "start: exit code")
	nothingLeft(t, "nginx")
}

// TestDebianExportfs needs no nfsd: exportfs keeps its table in a file, which
// the kernel asks for when it serves.
func TestDebianExportfs(t *testing.T) {
	t.Parallel()
	needAgents(t, "/usr/sbin/exportfs")
	n := newNode(t)
	for _, f := range []string{"etab", "rmtab", "xtab"} {
		write(t, filepath.Join("/var/lib/nfs", f), "")
	}
	dir := t.TempDir()
	r := n.resource("exportfs", "clientspec=127.0.0.1", "directory="+dir, "options=rw,no_root_squash",
		"fsid=17", "rmtab_backup=none", "wait_for_leasetime_on_stop=false")
	if r.Exclusive {
		t.Error("an export is a service, not storage")
	}
	n.cycle(r, true)
	if etab := run(t, "cat", "/var/lib/nfs/etab"); !strings.Contains(etab, dir) || !strings.Contains(etab, "fsid=17") {
		t.Errorf("exported: %s", etab)
	}
	run(t, "exportfs", "-ua")
	n.want(api.Stopped, api.Monitor, r)
	n.want(api.Running, api.Start, r)
	n.want(api.Stopped, api.Stop, r)
	if etab := run(t, "cat", "/var/lib/nfs/etab"); strings.Contains(etab, dir) {
		t.Errorf("still exported: %s", etab)
	}
}

// TestDebianHangs: an operation that is not done in time is killed with its
// whole group.
func TestDebianHangs(t *testing.T) {
	t.Parallel()
	needAgents(t)
	n := newNode(t)
	r := n.resource("Delay", "startdelay=4711", "stopdelay=4711", "mondelay=0")
	// The agent's child has to have been there, or its absence means nothing: on a
	// busy machine that takes more than a second.
	seen := false
	for r.StartTimeout = time.Second; !seen && r.StartTimeout < time.Minute; r.StartTimeout *= 4 {
		over := make(chan bool)
		found := make(chan bool)
		go func() {
			for {
				if exec.Command("pgrep", "-f", "sleep 4711").Run() == nil {
					found <- true
					return
				}
				select {
				case <-over:
					found <- false
					return
				case <-time.After(20 * time.Millisecond):
				}
			}
		}()
		n.want(api.Failed, api.Start, r, fmt.Sprintf("ocf:heartbeat:Delay start: timed out after %s", r.StartTimeout))
		close(over)
		seen = <-found
	}
	if !seen {
		t.Error("the agent's child was never seen")
	}
	nothingLeft(t, "sleep 4711")
	// This one counts as running from the first moment on, so that the stop has
	// something to do. A stop that hangs has failed, and nothing of it is left either.
	n.want(api.Running, api.Probe, r)
	r.StopTimeout = time.Second
	n.want(api.Failed, api.Stop, r, "stop: timed out after 1s")
	nothingLeft(t, "sleep 4711")
}

// TestDebianByOldName: what heartbeat's own script called, by its arguments.
func TestDebianByOldName(t *testing.T) {
	needAgents(t, "/usr/sbin/apache2", "/usr/bin/curl")
	n := newNode(t)
	dir := serverDir(t)
	r := config.Resource{Name: "r", Agent: "apache", Args: []string{apacheConf(t, dir)}}
	c := config.Cluster{Groups: []config.Group{{Name: "g", Resources: []config.Resource{r}}}}
	for _, p := range agents.Complete(&c, n.registry) {
		t.Error(p)
	}
	r = c.Groups[0].Resources[0]
	n.want(api.Stopped, api.Probe, r)
	n.want(api.Running, api.Start, r)
	n.want(api.Running, api.Monitor, r)
	n.want(api.Stopped, api.Stop, r)
	nothingLeft(t, "apache2")
	if _, err := n.registry.Find("nginx"); err == nil || !strings.Contains(err.Error(), "an OCF agent needs its full name: ocf:heartbeat:nginx") {
		t.Errorf("nginx: %v", err)
	}
}

// TestDebianMetadata reads the meta-data of every agent in the package and
// checks the catalog against it.
func TestDebianMetadata(t *testing.T) {
	machine.Slow(t)
	t.Parallel()
	needAgents(t)
	tree := &ocf.Tree{Runner: patient{resources.Programs{Purpose: "meta-data"}}}
	files, err := os.ReadDir("/usr/lib/ocf/resource.d/heartbeat")
	if err != nil {
		t.Fatal(err)
	}
	usable := tree.Names()
	read, params := 0, 0
	for _, f := range files {
		info, err := f.Info()
		if err != nil || info.Mode()&os.ModeSymlink != 0 || strings.HasPrefix(f.Name(), ".") {
			continue // of the library
		}
		m, err := tree.Metadata(t.Context(), "heartbeat", f.Name())
		if err != nil {
			t.Error(err)
			continue
		}
		read++
		params += len(m.Params)
		name := "ocf:heartbeat:" + f.Name()
		known, inCatalog := ocf.Timing(name)
		if can := slices.Contains(usable, name); can != inCatalog {
			t.Errorf("%s: usable %v, in the catalog %v", name, can, inCatalog)
		}
		hints := ocf.Suggested(m)
		if f.Name() == "Delay" && hints.Monitor == 30*time.Second {
			hints.Monitor = 40 * time.Second // Debian 12's suggests no more than its own default delay
		}
		if inCatalog && hints != known {
			t.Errorf("%s: the catalog says %+v, its meta-data %+v", name, known, hints)
		}
	}
	if read < 130 {
		t.Errorf("%d agents described themselves", read)
	}
	t.Logf("%d agents, %d of them usable, %d parameters", read, len(usable), params)
}

// patient lifts the time limit of meta-data, which agents in Python exceed on a busy machine. TestSilentAgent tests that limit.
type patient struct{ process.Runner }

func (p patient) Run(ctx context.Context, c process.Command) (process.Output, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute)
	defer cancel()
	return p.Runner.Run(ctx, c)
}
