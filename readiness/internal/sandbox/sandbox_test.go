package sandbox

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"haven/internal/mountinfo"
	"haven/internal/process"
)

// The tests that begin with TestReal are careless on purpose. They run only on a host of a lab: see the scenario
// rehearsal-sandbox. Each is written so that a leak would not harm the kernel that the lab may share.
const labVariable = "HAVEN_TEST_SANDBOX"

func TestMain(m *testing.M) {
	mountinfo.LocalTypes = append(mountinfo.LocalTypes, "ramfs") // it stands for a disk, which a host of the lab may not have
	if len(os.Args) == 3 && os.Args[1] == Command {
		os.Exit(Main(os.Args[2], runScript))
	}
	if len(os.Args) == 3 && os.Args[1] == "caller" {
		r, err := shell(context.Background(), Options{}, os.Args[2])
		fmt.Println(r.Text, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// scriptResult is the output of the tests' Func.
type scriptResult struct {
	Text         string
	Failed       bool
	TriedNetwork bool
	LastMessages []string
	Outcome      Outcome
}

func runScript(input json.RawMessage) (any, error) {
	var script string
	if err := json.Unmarshal(input, &script); err != nil {
		return nil, err
	}
	began := time.Now()
	out, err := exec.Command("bash", "-ec", script).CombinedOutput()
	return scriptResult{Text: string(out), Failed: err != nil, TriedNetwork: NetworkAttempts() > 0, LastMessages: LastMessages(began)}, nil
}

// shell runs a script in a sandbox.
func shell(ctx context.Context, o Options, script string) (r scriptResult, err error) {
	o.Input, _ = json.Marshal(script)
	if o.Timeout == 0 {
		o.Timeout = 5 * time.Minute
	}
	outcome, err := Run(ctx, o)
	if err != nil {
		return r, err
	}
	err = json.Unmarshal(outcome.Output, &r)
	r.Outcome = outcome
	return r, err
}

func needLab(t *testing.T) {
	t.Helper()
	if os.Getenv(labVariable) == "" {
		t.Skip("only on a host of a lab: make -C test lab-systemd SCENARIO=rehearsal-sandbox")
	}
}

func needSystemd(t *testing.T) {
	t.Helper()
	needLab(t)
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		t.Skip("this host has no systemd")
	}
}

// inside runs a script that must succeed. "refused COMMAND" in it succeeds if the command fails.
func inside(t *testing.T, o Options, script string) scriptResult {
	t.Helper()
	const prelude = `refused() { if eval "$1" 2>/dev/null; then echo "not refused: $1"; exit 1; fi; }` + "\n"
	r, err := shell(t.Context(), o, prelude+script)
	if err != nil || r.Failed {
		t.Fatalf("%v\n%s", err, r.Text)
	}
	return r
}

func outside(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// labDir returns a new directory with a file system of its own.
func labDir(t *testing.T, options string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "with, comma:colon")
	outside(t, fmt.Sprintf("mkdir '%[1]s'; mount -t tmpfs none '%[1]s'; echo old >'%[1]s/file'; mount -o remount,%[2]s '%[1]s'", dir, options))
	t.Cleanup(func() { _ = unix.Unmount(dir, 0) })
	return dir
}

func TestRealFiles(t *testing.T) {
	needLab(t)
	dir := labDir(t, "rw")
	outside(t, "mkdir /srv/sandbox-test; echo old >/srv/sandbox-test/file; ln -s /srv/sandbox-test /srv/sandbox-link")
	t.Cleanup(func() { outside(t, "rm -r /srv/sandbox-test /srv/sandbox-link") })

	r := inside(t, Options{}, `
		cd '`+dir+`'; grep old file; echo new >file; touch added
		grep old /srv/sandbox-link/file; chown 1234 /srv/sandbox-link/file; mv /srv/sandbox-test /srv/sandbox-moved
		rm /etc/passwd; mount -t tmpfs none /srv; hostname careless`)
	outside(t, `cd '`+dir+`'; grep old file; test ! -e added
		test -O /srv/sandbox-test/file; test -e /etc/passwd; test "$(uname -n)" != careless`)

	if !slices.Contains(r.Outcome.Opened, "/srv/sandbox-test/file") || !slices.Contains(r.Outcome.Written, dir+"/added") {
		t.Errorf("opened %q\nwritten %q", r.Outcome.Opened, r.Outcome.Written)
	}
}

// A service must find a mount as restricted as it is on the machine, and a hidden one absent.
func TestRealMounts(t *testing.T) {
	needLab(t)
	readOnly, noExec, hidden := labDir(t, "ro"), labDir(t, "noexec"), labDir(t, "rw")
	inside(t, Options{HiddenMounts: []string{hidden}}, `
		cd '`+readOnly+`'; grep old file; refused 'touch new'
		cd '`+noExec+`'; cp /bin/true .; refused ./true
		cd '`+hidden+`'; test ! -e file`)
}

func TestRealKernel(t *testing.T) {
	needLab(t)
	inside(t, Options{}, `
		same() { value=$(cat $1); refused "echo $value >$1"; }
		same /proc/sys/vm/swappiness
		same /sys/kernel/mm/transparent_hugepage/khugepaged/pages_to_scan
		refused 'test -w /proc/sysrq-trigger'
		refused 'chmod 444 /proc/meminfo'
		for dir in /proc/sys /sys; do refused "mount -o remount,bind,rw $dir"; done
		refused 'umount -l /proc/sys'
		refused 'umount -l /proc'
		refused 'mount -t proc none /mnt'
		refused 'chmod 666 /dev/null'
		refused 'mknod /dev/another c 1 3'
		test -z "$(find /dev -type b -o -name 'watchdog*' -o -name kmsg -o -name console)"
		# Its capabilities count only in its own user namespace.
		test "$(readlink /proc/self/ns/user)" != '`+readlink(t, "/proc/self/ns/user")+`'
		test $(cat /proc/self/oom_score_adj) = 1000
		echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind`)
	outside(t, "grep 0 /proc/sys/net/ipv4/ip_nonlocal_bind")
}

// The kernel allows a new /proc or /sys if the namespace has an unprotected one. A container may have its host's beneath its root.
func TestRealNewProc(t *testing.T) {
	needLab(t)
	if exec.Command("systemd-detect-virt", "--container").Run() == nil {
		t.Skip("this host is a container")
	}
	inside(t, Options{}, `
		unshare --pid --fork true
		refused 'unshare --pid --fork --mount-proc true'
		refused 'unshare --net mount -t sysfs -o rw none /mnt && test -w /mnt/kernel'`)
}

func readlink(t *testing.T, path string) string {
	t.Helper()
	target, err := os.Readlink(path)
	if err != nil {
		t.Fatal(err)
	}
	return target
}

// Sockets and FIFOs of the machine lead nowhere.
func TestRealSockets(t *testing.T) {
	needLab(t)
	dir := t.TempDir()
	for _, address := range []string{dir + "/socket", "/run/sandbox-test", "@sandbox-test"} {
		l, err := net.Listen("unix", address)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
	}
	// The sandbox removes a socket only under the name that it was bound to.
	outside(t, "cd "+dir+"; mkfifo fifo; ln socket alias")
	reader, err := os.OpenFile(dir+"/fifo", os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()

	inside(t, Options{}, `
		connect() { perl -MIO::Socket::UNIX -e '$_ = shift; s/^@/\0/; IO::Socket::UNIX->new($_) or exit 1' $1; }
		perl -MIO::Socket::UNIX -e 1
		test -S `+dir+`/alias
		for address in `+dir+`/{socket,alias} /run/sandbox-test @sandbox-test; do refused "connect $address"; done
		test -p `+dir+`/fifo
		refused 'dd if=/dev/null of=`+dir+`/fifo oflag=nonblock'`)
}

func TestRealNetwork(t *testing.T) {
	needLab(t)
	l, err := net.Listen("tcp", ":7070")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	outside(t, "ip address add 10.77.1.200/24 dev eth0")
	t.Cleanup(func() { outside(t, "ip address del 10.77.1.200/24 dev eth0") })
	o := Options{HiddenAddresses: []netip.Addr{netip.MustParseAddr("10.77.1.200")}}

	r := inside(t, o, `
		ip address show eth0 | grep 10.77.1.11/24
		refused 'ip address | grep 10.77.1.200'
		refused ': </dev/tcp/10.77.1.11/7070'
		ip link del eth0`)
	outside(t, "ip link show eth0")
	if r.TriedNetwork {
		t.Error("a connection to its own address counts as an attempt to reach the network")
	}
	for _, address := range []string{"10.77.1.12", "192.0.2.1"} {
		if r := inside(t, o, "refused ': </dev/tcp/"+address+"/22'"); !r.TriedNetwork {
			t.Errorf("the attempt to reach %s was not noticed", address)
		}
	}
}

// A sandbox that ends in any way leaves no process.
func TestRealEnds(t *testing.T) {
	needLab(t)
	for script, want := range map[string]string{
		"kill -9 -1; sleep 100":                     "was shut down",
		"cat /dev/zero >/var/tmp/large":             "limit of",
		"setsid sleep 4242 >/dev/null & sleep 4242": "time limit",
	} {
		o := Options{}
		if want == "time limit" {
			o.Timeout = 3 * time.Second
		}
		if _, err := shell(t.Context(), o, script); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", script, err, want)
		}
		awaitSleeper(t, false)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		_, err := shell(ctx, Options{}, "sleep 4242")
		ended <- err
	}()
	awaitSleeper(t, true)
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
	awaitSleeper(t, false)

	caller := exec.Command("/proc/self/exe", "caller", "sleep 4242")
	if err := caller.Start(); err != nil {
		t.Fatal(err)
	}
	awaitSleeper(t, true)
	_ = caller.Process.Kill()
	_ = caller.Wait()
	awaitSleeper(t, false)
}

// awaitSleeper waits until "sleep 4242" runs, or does not.
func awaitSleeper(t *testing.T, want bool) {
	t.Helper()
	isSleeper := func(pid int) bool {
		command, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cmdline")
		return string(command) == "sleep\x004242\x00"
	}
	done, err := process.Await(t.Context(), 2*time.Minute, func() (bool, error) {
		pids, err := process.PIDs()
		return slices.ContainsFunc(pids, isSleeper) == want, err
	})
	if !done {
		t.Fatalf("a process of the sandbox runs: %t, want %t (%v)", !want, want, err)
	}
}

// Units start with their hardening, and nothing starts that a boot would start.
func TestRealSystemd(t *testing.T) {
	needSystemd(t)
	outside(t, "systemd-run --unit bystander sleep infinity; mkdir -p /etc/sysusers.d; echo 'u newcomer' >/etc/sysusers.d/newcomer.conf")
	t.Cleanup(func() { outside(t, "systemctl stop bystander; rm /etc/sysusers.d/newcomer.conf") })

	r := inside(t, Options{}, `
		for setting in DynamicUser=yes ProtectSystem=strict ProtectProc=invisible PrivateDevices=yes PrivateNetwork=yes \
			PrivateUsers=yes ProtectKernelTunables=yes ProtectControlGroups=yes LimitNOFILE=infinity LimitCORE=infinity \
			LimitMEMLOCK=infinity OOMScoreAdjust=-900 Nice=-5 MemoryMax=1G LoadCredential=name:/etc/passwd \
			AmbientCapabilities=CAP_NET_BIND_SERVICE StateDirectory=probe; do
			systemd-run --quiet --wait --property=$setting true || { echo $setting; journalctl -n 5; exit 1; }
		done
		refused 'id newcomer'
		refused 'systemctl stop bystander'
		systemctl list-units --type=service --state=active --plain --no-legend`)
	for lines := bufio.NewScanner(strings.NewReader(r.Text)); lines.Scan(); {
		unit, _, _ := strings.Cut(lines.Text(), " ")
		if unit != "systemd-journald.service" && unit != "dbus.service" {
			t.Errorf("%s runs", unit)
		}
	}

	if _, err := shell(t.Context(), Options{}, "systemctl reboot; sleep 100"); err == nil {
		t.Error("a sandbox that has rebooted has a result")
	}
	outside(t, "systemctl is-active bystander")
}

func TestVisibleMounts(t *testing.T) {
	var all []mountinfo.Mount
	for _, m := range []string{
		"/var/lib xfs", "/ overlay", "/var ext4", "/proc proc", "/dev/shm tmpfs", "/run tmpfs", "/srv ext4", "/srv/below ext4",
		"/srv2 ext4", "/home autofs", "/home nfs4", "/home/below tmpfs", "/mnt ext4", "/mnt fuse.sshfs", "/proc/fs/nfsd nfsd",
	} {
		point, fsType, _ := strings.Cut(m, " ")
		all = append(all, mountinfo.Mount{Point: point, FSType: fsType, Dev: m})
	}
	all = append(all, mountinfo.Mount{Point: "/usr", FSType: "overlay", Dev: all[1].Dev}, mountinfo.Mount{Point: "/var/c", FSType: "overlay"})
	var got []string
	for _, m := range visibleMounts(all, []string{"/srv"}) {
		got = append(got, m.Point)
	}
	if want := []string{"/", "/run", "/srv2", "/usr", "/var", "/var/lib"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Anybody can type the command. Outside of a new PID namespace it must not mount or remove anything.
func TestStagesRefuseToRunAlone(t *testing.T) {
	for _, stage := range []string{stageSupervisor, stageInit, stagePayload} {
		cmd := exec.Command("/proc/self/exe", Command, stage)
		cmd.Stdin = strings.NewReader("{}")
		out, _ := cmd.Output()
		if !strings.Contains(string(out), "only for havend's own use") {
			t.Errorf("%s: %s", stage, out)
		}
	}
}

func TestMemoryLimit(t *testing.T) {
	available, err := availableMemory()
	if err != nil || available == 0 {
		t.Fatal(available, err)
	}
	exceeded := memoryShare{budget: &machineMemory, available: 1 << 60, limit: 1 << 20}
	if err := exceeded.watch(t.Context()); err == nil {
		t.Error("the loss of memory was not noticed")
	}
}
