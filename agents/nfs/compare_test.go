package nfs

import (
	"context"
	"maps"
	"os"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/internal/exports"
)

// localSettings returns the values of each kind for a group with storage and the agent.
func localSettings(t *testing.T, a *Agent, agent, dump string) map[string]map[string]string {
	g := config.Group{Name: "files", Resources: []config.Resource{{Agent: "Filesystem", Exclusive: true}, {Agent: agent}}}
	var run agents.RunFunc = func(context.Context, string, ...string) (string, bool) { return dump, true }
	all := map[string]map[string]string{}
	for _, s := range a.LocalSettings(t.Context(), &g, run) {
		all[s.Name] = s.Values
	}
	return all
}

func TestEquivalentExports(t *testing.T) {
	for _, c := range []struct {
		n1, n2 string
		same   bool
	}{
		{"/a h(rw,fsid=1) i\n/b h", "# copy\n/b/  H\n/a i(ro,sync) h(fsid=1,rw)", true},
		{"/a -rw 10.0.0.0/24(ro)", "/a 10.0.0.0/255.255.255.0", true},
		{"/a h", "", false},
		{"/a h", "/a h (rw)", false},
		{"/a h(ro,rw)", "/a h(rw,ro)", false},
		{"/a h(fsid=1)", "/a h(fsid=2)", false},
		{"/a h(sec=krb5,rw,sec=sys)", "/a h(rw)", false},
	} {
		n1, n2 := &Agent{root: t.TempDir()}, &Agent{root: t.TempDir()}
		write(t, n1.path("/etc/exports"), c.n1)
		write(t, n1.path(exports.HavenFile), "/native h")
		write(t, n2.path("/etc/exports.d/a.exports"), c.n2)
		x := localSettings(t, n1, "nfs-server", "")["NFS exports"]
		y := localSettings(t, n2, "nfs-server", "")["NFS exports"]
		if x == nil || y == nil || maps.Equal(x, y) != c.same {
			t.Errorf("%q and %q: got %q and %q", c.n1, c.n2, x, y)
		}
	}
}

func TestExportsOnTheVolumeAreNotCompared(t *testing.T) {
	a := &Agent{root: t.TempDir()}
	must(t, os.Mkdir(a.path("/etc"), 0o755))
	must(t, os.Symlink("../srv/exports", a.path("/etc/exports")))
	if got, ok := localSettings(t, a, "nfs-server", "")["NFS exports"]; ok {
		t.Errorf("got %q", got)
	}
}

func TestWhoseSettingsAreCompared(t *testing.T) {
	for agent, kinds := range map[string]int{
		"nfs": 2, "lsb:nfs-kernel-server": 2, "systemd:nfs-server.service": 2, "ocf:heartbeat:nfsserver": 2,
		Name: 1, "nfs-ganesha": 0,
	} {
		got := localSettings(t, &Agent{root: t.TempDir()}, agent, "[nfsd]\n threads = 32\n vers3 = n\n")
		if len(got) != kinds || kinds > 0 && got["NFS server settings"]["nfs.conf"] != "vers3 = n" {
			t.Errorf("%s: got %q", agent, got)
		}
	}
}
