package nfs

import (
	"strings"
	"testing"

	"haven/config"
)

const (
	lineStart = "n1 Filesystem::/dev/a::/v "
	lineEnd   = "10.0.0.100/24"
)

// clusterWith returns a cluster with one group, whose line has these words between its mount and its address.
func clusterWith(t *testing.T, group, words string) *config.Cluster {
	t.Helper()
	g, problems := config.NewGroup(group, lineStart+words+" "+lineEnd, 1, []config.Node{{Name: "n1"}}, nil)
	if len(problems) > 0 {
		t.Fatalf("%s: %v", words, problems)
	}
	return &config.Cluster{Groups: []config.Group{g}}
}

func TestWithdrawn(t *testing.T) {
	const network = "nfs::/v/a::10.0.0.0/24"
	for _, test := range []struct{ old, next, want string }{
		{network, network + " nfs::/v/b::*::ro", ""},
		{network, network + ",app", ""},
		{network, "nfs::/v/a/::10.0.0.0/16::no_root_squash", ""},
		{network, "nfs::/v/a::*", ""},
		{network, network + "::fsid=" + fsid("/v/a"), ""},
		{network + "::ro", network, ""},
		{network + "::fsid=0", network + "::fsid=root", ""},
		{network + " nfs::/v/b::*", "nfs::/v/b::* " + network, ""},
		{network, "nfs::/v/as::10.0.0.0/24", "the export /v/a"},
		{network, "", "the export /v/a"},
		{network + ",app", network, "the export /v/a from the client app"},
		{network, "nfs::/v/a::10.0.0.0/25", "the export /v/a from the client 10.0.0.0/24"},
		{network, network + "::rw,ro", "write access (rw) to the export /v/a from the client 10.0.0.0/24"},
		{network, network + " nfs::/v/a::10.0.0.5::ro", "write access (rw) to the export /v/a from the client 10.0.0.5"},
		{network, "nfs::/v/a::10.0.0.0/8::ro " + network, "write access (rw) to the export /v/a from the client 10.0.0.0/24"},
		{network + "::no_root_squash", network, "root access"},
		{network, network + "::all_squash", "access by user ID"},
		{network, network + "::anonuid=7", "access as anonuid=65534"},
		{network + "::anongid=7", network + "::anongid=8", "access as anongid=7"},
		{network, network + "::sec=krb5", "access with sec=sys"},
		{network, network + "::fsid=7", "its fsid changes from " + fsid("/v/a") + " to 7"},
		{network + "::fsid=7", network, "its fsid changes from 7"},
		{network, network + " nfs::/v::*::fsid=0", "the paths of all exports"},
		{network, "Filesystem::/dev/b::/v/a " + network, "its device changes from /dev/a to /dev/b"},
	} {
		for _, name := range []string{"nfs", "renamed"} {
			old, next := clusterWith(t, "nfs", test.old), clusterWith(t, name, test.next)
			got := config.Withdrawals(old, next, func(string) bool { return false }, Withdrawn)
			if len(got) != min(len(test.want), 1) || !strings.Contains(strings.Join(got, ""), test.want) {
				t.Errorf("%q to %q in %s: got %q, want %q", test.old, test.next, name, got, test.want)
			}
		}
	}
}

func TestEditsOfTheLine(t *testing.T) {
	for _, test := range []struct{ old, command, want string }{
		{"", "add /v/a *", "nfs::/v/a::* "},
		{"nfs::/v/a/::x", "add /v/b fd00::1 ro", "nfs::/v/a/::x nfs::/v/b::fd00::1::ro "},
		{"nfs::/v/a::x,y nfs::/v/b::*", "add /v/a/ x", "nfs::/v/a::x,y nfs::/v/b::* "},
		{"nfs::/v/a::x,y::fsid=7", "add /v/a y ro", "nfs::/v/a::x::fsid=7 nfs::/v/a::y::ro,fsid=7 "},
		{"nfs::/v/a::x::ro", "add /v/a x", "nfs::/v/a::x "},
		{"nfs::/v/a::x nfs::/v/b::* nfs::/v/a::y::ro", "remove /v/a/", "nfs::/v/b::* "},
		{"nfs::/v/a::x,y,z::ro", "remove /v/a x,z", "nfs::/v/a::y::ro "},
		{"nfs::/v/a::x", "remove /v/a", ""},
	} {
		args := append(strings.Fields(test.command), "", "")
		words := test.old
		for range 2 { // the second time changes nothing
			c := clusterWith(t, "files", words)
			group, line, err := RemoveExport(c, args[1], args[2])
			if args[0] == "add" {
				group, line, err = AddExport(c, args[1], args[2], args[3])
			}
			if err != nil || group != "files" || line != lineStart+test.want+lineEnd {
				t.Errorf("%s in %q: got %s = %q, %v", test.command, words, group, line, err)
			}
			words = test.want
		}
	}
	for _, args := range [][3]string{{"/elsewhere", "*"}, {"/v/a", "x nginx"}, {"/v/a", "x", "r0"}, {"/v/a b", "x"}} {
		if _, line, err := AddExport(clusterWith(t, "files", ""), args[0], args[1], args[2]); err == nil {
			t.Errorf("%q is accepted: %s", args, line)
		}
	}
}
