package sandbox

import (
	"slices"
	"strings"
	"testing"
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
