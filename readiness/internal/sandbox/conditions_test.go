package sandbox

import (
	"net"
	"slices"
	"strings"
	"testing"

	"haven/internal/mountinfo"
)

// namesBelow returns those paths that are below dir, relative to it.
func namesBelow(dir string, paths []string) (names []string) {
	for _, path := range paths {
		if name, found := strings.CutPrefix(path, dir+"/"); found {
			names = append(names, name)
		}
	}
	return names
}

func TestRealStorageIsEmpty(t *testing.T) {
	needLab(t)
	dir := t.TempDir()
	outside(t, "cd "+dir+"; mkdir -m 700 stale mounted; mount -t tmpfs none mounted; touch stale/data mounted/data file")
	t.Cleanup(func() { outside(t, "umount "+dir+"/mounted") })

	o := Options{HiddenMounts: []string{dir + "/stale", dir + "/mounted", dir + "/new/outer/inner", dir + "/new/outer", dir + "/file"}}
	r := inside(t, o, `
		cd `+dir+`
		for point in stale mounted new/outer/inner; do
			mountpoint $point; test -z "$(ls -A $point)"
			setpriv --reuid 1234 touch $point/added
		done`)
	outside(t, "cd "+dir+"; test ! -e new; test ! -e mounted/added")
	if names := namesBelow(dir, slices.Concat(r.Outcome.Opened, r.Outcome.Written)); len(names) > 0 {
		t.Errorf("the outcome has %q", names)
	}
}

// The mount unit of the storage needs a device that the sandbox does not have.
func TestRealStorageSatisfiesUnits(t *testing.T) {
	needSystemd(t)
	const unit = "/run/systemd/system/srv-volume.mount"
	outside(t, `printf '[Unit]\nRequires=systemd-fsck@dev-drbd0.service\nAfter=systemd-fsck@dev-drbd0.service\n[Mount]\nWhat=/dev/drbd0\n' >`+unit)
	t.Cleanup(func() { outside(t, "rm "+unit) })
	inside(t, Options{HiddenMounts: []string{"/srv/volume"}}, `
		for setting in RequiresMountsFor=/srv/volume/below BindsTo=srv-volume.mount AssertPathIsMountPoint=/srv/volume PrivateDevices=yes; do
			systemd-run --quiet --wait -p After=srv-volume.mount -p $setting touch /srv/volume/file || { journalctl -n 9; exit 1; }
		done`)
}

func TestRealWritten(t *testing.T) {
	needLab(t)
	dir := t.TempDir()
	outside(t, "cd "+dir+"; mkdir parent owned; for f in replaced chowned removed old linked; do echo old >parent/$f; done; ln parent/linked .; touch empty")
	r := inside(t, Options{}, `
		cd `+dir+`; chown 1234 owned parent/chowned linked empty; rm parent/removed
		echo new >/tmp/new; mv /tmp/new parent/replaced; mv parent/old parent/renamed
		mkdir -p made/below; ln -s made link`)
	want := []string{"link", "made", "made/below", "parent/renamed", "parent/replaced"}
	if got := namesBelow(dir, r.Outcome.Written); !slices.Equal(got, want) {
		t.Errorf("written: %q, want %q", got, want)
	}
	if slices.Contains(r.Outcome.Written, "/run/systemd/system/"+target) {
		t.Error("the preparation of the sandbox was recorded")
	}
}

// The same unit runs on the machine, as on an owner.
func TestRealCredentials(t *testing.T) {
	needSystemd(t)
	dir := t.TempDir()
	outside(t, "cd "+dir+`; echo secret >plain; systemd-creds encrypt --with-key=host --name=key plain encrypted
		systemd-run --unit keeper -p Type=exec -p SetCredential=key:old sleep infinity`)
	t.Cleanup(func() { outside(t, "systemctl stop keeper") })
	r := inside(t, Options{}, `
		for user in User=root User=nobody DynamicUser=yes; do
			for source in SetCredential=key:secret LoadCredential=key:`+dir+`/plain LoadCredentialEncrypted=key:`+dir+`/encrypted; do
				systemd-run --quiet --wait --unit keeper -p $user -p $source grep secret /run/credentials/keeper.service/key ||
					{ echo $user $source; journalctl -n 5; exit 1; }
			done
		done
		systemctl is-active systemd-journald`)
	outside(t, "grep old /run/credentials/keeper.service/key")
	if !slices.Contains(r.Outcome.Opened, dir+"/plain") {
		t.Errorf("the source of a credential is not among %q", r.Outcome.Opened)
	}
}

// mountDisks mounts a file system with one file on each directory below /srv/disks.
func mountDisks(t *testing.T, names string) {
	t.Helper()
	outside(t, `mkdir /srv/disks; mount -t tmpfs -o mode=755 none /srv/disks; cd /srv/disks
		for name in `+names+`; do mkdir $name; echo covered >$name/file; mount -t ramfs none $name; echo data >$name/file; done`)
	t.Cleanup(func() { outside(t, "umount -R /srv/disks; rmdir /srv/disks") })
}

func TestRealUsedMounts(t *testing.T) {
	needLab(t)
	mountDisks(t, "read read/nested read/unused optional awaited written unused")
	r := inside(t, Options{HiddenMounts: []string{"/srv/disks/unused/storage", "/srv/disks/read/storage"}}, `
		cd /srv/disks
		if test -e optional/file; then echo found; fi
		grep -q data read/nested/file; mountpoint -q read/storage
		until test -e awaited/file; do sleep 1; done
		touch written/new
		refused 'grep unused /proc/self/mountinfo'`)
	if written := namesBelow("/srv/disks", r.Outcome.Written); r.Text != "found\n" || !slices.Equal(written, []string{"written/new"}) {
		t.Errorf("it has printed %q, and written %q", r.Text, written)
	}
}

func TestRealUsedMountsOfUnits(t *testing.T) {
	needSystemd(t)
	mountDisks(t, "strict read-only required named bound unused")
	inside(t, Options{}, `
		run() { systemd-run --quiet --wait "$@" || { echo "$@"; journalctl -n 5; exit 1; }; }
		run -p DynamicUser=yes -p ProtectSystem=strict grep data /srv/disks/strict/file
		run -p ReadOnlyPaths=/ -p PrivateDevices=yes grep data /srv/disks/read-only/file
		run -p RequiresMountsFor=/srv/disks/required grep disks/required /proc/self/mountinfo
		run -p BindsTo=srv-disks-named.mount -p After=srv-disks-named.mount true
		run -p BindReadOnlyPaths=/srv/disks/bound:/mnt grep data /mnt/file
		refused 'grep unused /proc/self/mountinfo'`)
}

func TestDeferMounts(t *testing.T) {
	var all []mountinfo.Mount
	for _, line := range []string{
		"/ a /", "/var b /", "/var/backups c /", "/data d /", "/data/snapshot e /", "/mnt f /", "/mnt/below a /x", "/opt a /y",
		"/storage g /", "/var/lib g /lib", "/bound d /",
	} {
		fields := strings.Fields(line)
		all = append(all, mountinfo.Mount{Point: fields[0], Dev: fields[1], Root: fields[2], FSType: "ext4"})
	}
	shown, deferred := deferMounts(visibleMounts(all, []string{"/storage", "/bound"}), []string{"/data"})
	var points []string
	for _, m := range shown {
		points = append(points, m.Point)
	}
	if want := []string{"/", "/data", "/opt", "/var"}; !slices.Equal(points, want) {
		t.Errorf("shown: %q, want %q", points, want)
	}
	if want := []string{"/data/snapshot", "/mnt", "/var/backups"}; !slices.Equal(deferred, want) {
		t.Errorf("deferred: %q, want %q", deferred, want)
	}
}

func TestRealRunningServices(t *testing.T) {
	needLab(t)
	outside(t, "mkdir -p /run/test/hidden; cd /run/test; echo $PPID | tee live.pid live.lock number hidden/file; echo $$ >stale.pid")
	t.Cleanup(func() { outside(t, "rm -r /run/test") })
	listen := func(path string) *net.UnixListener {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
		if err != nil {
			t.Fatal(err)
		}
		l.SetUnlinkOnClose(false)
		return l
	}
	listen("/run/test/stale.socket").Close()
	live := listen("/var/run/test/live.socket")
	defer live.Close()

	r := inside(t, Options{HiddenFiles: []string{"/run/test/hidden"}}, "cd /run/test; echo *")
	if r.Text != "number stale.pid stale.socket\n" {
		t.Errorf("the sandbox has %s", r.Text)
	}
	outside(t, "cd /run/test; ls live.pid live.lock live.socket hidden/file")
}

func TestRealGeneratedUnits(t *testing.T) {
	needSystemd(t)
	const unit = "/run/systemd/generator/generated.service"
	outside(t, `mkdir -p /run/systemd/generator; printf '[Service]\nExecStart=true\n' >`+unit)
	t.Cleanup(func() { outside(t, "rm "+unit) })
	inside(t, Options{}, "systemctl daemon-reload; systemctl start generated")
}

func TestRealLastMessages(t *testing.T) {
	needSystemd(t)
	r := inside(t, Options{}, `
		systemd-run sh -c 'echo chatter; exec sleep infinity'
		systemd-run --wait -p User=nobody echo printed
		systemd-run --wait logger logged`)
	if want := []string{"printed", "logged"}; !slices.Equal(r.LastMessages, want) {
		t.Errorf("got %q, want %q", r.LastMessages, want)
	}
}
