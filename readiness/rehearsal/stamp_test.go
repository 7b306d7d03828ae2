package rehearsal

import (
	"os"
	"slices"
	"testing"
	"time"
)

// replace sets a variable for the duration of a test.
func replace(t *testing.T, variable *[]string, values ...string) {
	saved := *variable
	t.Cleanup(func() { *variable = saved })
	*variable = values
}

func TestStampOfSharedFiles(t *testing.T) {
	write := func(path, text string) func() error {
		return func() error { return os.WriteFile(path, []byte(text), 0o644) }
	}
	for name, test := range map[string]struct {
		change  func() error
		expires bool
	}{
		"another file":     {write("ssl/other", ""), false},
		"its link goes":    {func() error { return os.Remove("ssl/link") }, true},
		"another account":  {write("group", "app:x:7:new\nnew:x:8:\n"), false},
		"its ID changes":   {write("group", "app:x:9:\n"), true},
		"its account goes": {write("group", ""), true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			replace(t, &volatileDirs)
			replace(t, &configurationDirs, dir)
			replace(t, &sharedDirs, dir+"/ssl")
			replace(t, &accountFiles, dir+"/group")
			past := time.Now().Add(-time.Hour)
			must(t, os.Mkdir("ssl", 0o755), write("ssl/key", "")(), os.Symlink("key", "ssl/link"), write("group", "app:x:7:\n")())
			must(t, os.Chtimes("ssl", past, past), os.Chtimes("group", past, past))

			f := Footprint{Read: []string{dir + "/group", dir + "/ssl", dir + "/ssl/key"}}
			f.setWatched(f.Read, nil)
			failed := Footprint{}.AwaitingRepair(f)
			before, failedBefore := f.Stamp(), failed.Stamp()
			must(t, test.change())
			if expired := f.Stamp() != before; expired != test.expires {
				t.Errorf("expired is %t", expired)
			}
			if failed.Stamp() == failedBefore {
				t.Error("a failed rehearsal would not be repeated")
			}
		})
	}
}

func TestOptionalFiles(t *testing.T) {
	for opened, want := range map[string]string{
		"/usr/lib/systemd/system/smbd.service": "/etc/systemd/system/smbd.service",
		"/run/systemd/system/vpn@a.service.d":  "/etc/systemd/system/vpn@a.service.d",
		"/etc/init.d/nginx":                    "/etc/default/nginx",
	} {
		if got := optionalFilesOf(opened); !slices.Contains(got, want) {
			t.Errorf("%s: %q lacks %s", opened, got, want)
		}
	}
}

func TestChangeDuringARehearsal(t *testing.T) {
	dir := t.TempDir()
	replace(t, &configurationDirs, dir)
	must(t, os.WriteFile(dir+"/edited", nil, 0o644))
	before := time.Now().Add(-time.Minute)
	for _, name := range []string{"edited", "removed"} {
		paths := []string{dir + "/" + name}
		if !changedSince(before, paths, nil) || changedSince(time.Now(), paths, nil) || changedSince(before, paths, paths) {
			t.Errorf("the %s file must count only if it was read, and has changed since", name)
		}
	}
}
