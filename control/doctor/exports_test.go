package doctor

import (
	"context"
	"os"
	"strings"
	"testing"

	"haven/config"
	"haven/control"
	"haven/internal/exports"
)

func nfsMachine(t *testing.T, node string, files map[string]string) *Machine {
	s := fixture{files: files}
	m := s.machine(t)
	m.Node = node
	m.Cluster.Groups = []config.Group{{
		Name:      "nfs",
		Nodes:     []string{"n1", "n2"},
		Resources: []config.Resource{{Agent: "Filesystem", Exclusive: true}, {Agent: "nfs-server"}},
	}}
	return m
}

func exportFindings(machines ...*Machine) string {
	var all []control.Diagnosis
	for _, m := range machines {
		facts := map[string]string{}
		exportFacts(m, facts)
		all = append(all, control.Diagnosis{Node: m.Node, Facts: facts})
	}
	Compare(all, make([]int64, len(all)))
	var causes []string
	for _, f := range all[0].Findings {
		causes = append(causes, strings.ReplaceAll(f.Cause, "the NFS export of ", ""))
	}
	return strings.Join(causes, "\n")
}

func TestExports(t *testing.T) {
	for _, c := range []struct{ n1, n2, want string }{
		{"/a h(rw,fsid=1) i\n/b h", "# copy\n/b/  H\n/a i(ro,sync) h(fsid=1,rw)", ""},
		{"/a -rw 10.0.0.0/24(ro)", "/a 10.0.0.0/255.255.255.0", ""},
		{"/a h", "", "/a to h is on n1, but missing on n2"},
		{"/a h", "/a h (rw)", "/a to * is on n2, but missing on n1"},
		{"/a h(ro,rw)", "/a h(rw,ro)", "/a to h has (rw) on n1, but (ro) on n2"},
		{"/a h(fsid=1)", "/a h(fsid=2)", "/a to h has (fsid=1,ro) on n1, but (fsid=2,ro) on n2"},
		{"/a h(sec=krb5,rw,sec=sys)", "/a h(rw)", "/a to h has (sec=krb5,rw,sec=sys) on n1, but (rw) on n2"},
	} {
		n1 := nfsMachine(t, "n1", map[string]string{"/etc/exports": c.n1, exports.HavenFile: "/native h"})
		n2 := nfsMachine(t, "n2", map[string]string{"/etc/exports.d/a.exports": c.n2})
		outsider := nfsMachine(t, "n3", nil)
		if got := exportFindings(outsider, n1, n2); got != c.want {
			t.Errorf("%q and %q: found %q, want %q", c.n1, c.n2, got, c.want)
		}
	}
}

func TestExportsOnTheVolume(t *testing.T) {
	owner := nfsMachine(t, "n1", map[string]string{"/etc/exports": "/a h"})
	standby := nfsMachine(t, "n2", nil)
	if err := os.Symlink("../srv/exports", standby.Root+"/etc/exports"); err != nil {
		t.Fatal(err)
	}
	if got := exportFindings(owner, standby); got != "" {
		t.Errorf("found %q", got)
	}
}

func TestIsDistributionNFS(t *testing.T) {
	for agent, want := range map[string]bool{
		"nfs": true, "lsb:nfs-kernel-server": true, "systemd:nfs-server.service": true, "ocf:heartbeat:nfsserver": true,
		"native:nfs": false, "nfs-ganesha": false,
	} {
		if got := isDistributionNFS(config.Resource{Agent: agent}); got != want {
			t.Errorf("%s: %t, want %t", agent, got, want)
		}
	}
}

func TestNFSSettings(t *testing.T) {
	diagnose := func(node, dump string) control.Diagnosis {
		m := nfsMachine(t, node, nil)
		m.Run = func(context.Context, string, ...string) (string, bool) { return dump, true }
		facts := map[string]string{}
		nfsSettingFacts(t.Context(), m, facts)
		return control.Diagnosis{Node: node, Facts: facts}
	}
	all := []control.Diagnosis{diagnose("n1", "[nfsd]\n threads = 32\n"), diagnose("n2", "[nfsd]\n vers3 = n\n")}
	Compare(all, make([]int64, len(all)))
	const want = "nfs.conf is {} on n1, and {vers3 = n} on n2"
	if found := all[0].Findings; len(found) != 1 || found[0].Cause != want {
		t.Errorf("found %+v", found)
	}
}
