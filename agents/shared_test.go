package agents_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents"
	"haven/config"
	"haven/problem"
)

// TestShared: if two groups share something, one group stops it for the other too.
func TestShared(t *testing.T) {
	n := newNode(t)
	n.put(t, n.init, "nginx", 0o755)
	n.put(t, n.first, "MailTo", 0o755)
	n.put(t, n.first, "lvsDR", 0o755)
	if err := os.Symlink(filepath.Join(n.init, "nginx"), filepath.Join(n.first, "www")); err != nil {
		t.Fatal(err)
	}
	const disk = "Filesystem::/dev/vg0/db::"
	for _, c := range []struct {
		web, ftp string
		nodes    string // of ftp
		want     string
		warning  bool
	}{
		{"nginx", "lvsDR", "n1 n2", "", false},
		{"nginx", "nginx", "n1 n2", "ftp/nginx: it is also in group web:", true},
		{"nginx", "www", "n2 n3", "ftp/www: it is also in group web:", true},
		{"nginx", "nginx", "n3 n4", "", false}, // never on one node
		{"nosuch", "nosuch", "n1 n2", "ftp/nosuch: it is also in group web:", true},
		{"lvsDR::a", "lvsDR::b", "n1 n2", "", false},
		{"MailTo::root", "MailTo::root", "n1 n2", "", false},
		{"Delay::1", "Delay::1", "n1 n2", "", false},
		{"drbddisk::r0", "drbddisk::r0", "n1 n2", "ftp/drbddisk: it is the same storage as web/drbddisk", false},
		{disk + "/srv", disk + "/var", "n1 n2", "ftp/Filesystem: it is the same storage as web/Filesystem", false},
		{"Filesystem::/dev/sda::/srv", "Filesystem::/dev/sdb::/srv", "n1 n2", "ftp/Filesystem: it is the same storage", false},
	} {
		t.Run(c.web+" "+c.ftp, func(t *testing.T) {
			of := func(name, word, nodes string) config.Group {
				words := strings.Split(word, "::")
				return config.Group{Name: name, Nodes: strings.Fields(nodes), Resources: []config.Resource{{Name: words[0], Agent: words[0], Args: words[1:]}}}
			}
			var got problem.List
			for _, p := range agents.Complete(&config.Cluster{Groups: []config.Group{of("web", c.web, "n1 n2"), of("ftp", c.ftp, c.nodes)}},
				n.registry(false)) {
				if p.Code == "resource-shared" {
					got = append(got, p)
				}
			}
			if len(got) == 0 && c.want == "" {
				return
			}
			if len(got) != 1 || c.want == "" || !strings.HasPrefix(got[0].Group+"/"+got[0].Resource+": "+got[0].Headline, c.want) ||
				(got[0].Level == problem.Warn) != c.warning {
				t.Errorf("got %v, want %q", got, c.want)
			}
		})
	}
}
