package standard

import (
	"strings"
	"testing"
)

// TestReplicated: with DRBD each node has a copy, possibly stale; with other storage none has.
func TestReplicated(t *testing.T) {
	c, err := Source{File: "haven.toml", RunDir: t.TempDir(), Text: `cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[groups]
data = { line = "n1 10.0.0.100 drbddisk::r0 Filesystem::/dev/drbd0::/srv", split_brain = "accepted" }
`}.Read()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range c.Loaded.Cluster.Groups[0].Resources {
		if want := r.Agent == "drbddisk"; r.Replicated != want {
			t.Errorf("%s: %v, want %v", r.Name, r.Replicated, want)
		}
	}
}

// TestStorageIsGuarded: a file system on a device is accepted only if something
// keeps two nodes from writing it; a shareable one is always accepted.
func TestStorageIsGuarded(t *testing.T) {
	const nodes = "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n"
	for _, c := range []struct{ name, text, wrong string }{
		{"nothing", nodes + "[groups]\ndata = \"n1 Filesystem::/dev/drbd0::/srv::ext4\"\n", "holds storage (Filesystem)"},
		{"in its own table",
			nodes + "[groups]\ndata = \"n1 srv\"\n[resources.srv]\nagent = \"Filesystem\"\nparams = { device = \"LABEL=x\", directory = \"/srv\" }\n",
			"holds storage (srv, Filesystem)"},
		{"accepted", nodes + "[groups]\ndata = { line = \"n1 Filesystem::/dev/drbd0::/srv::ext4\", split_brain = \"accepted\" }\n", ""},
		{"fencing", nodes + "[groups]\ndata = \"n1 Filesystem::/dev/drbd0::/srv::ext4\"\n[fencing.hand]\nagent = \"manual\"\ntargets = [\"n1\", \"n2\"]\n", ""},
		{"watchdog", nodes + "w1 = { addresses = [\"10.0.0.13\"], witness = true }\n[groups]\n" +
			"data = \"n1 Filesystem::/dev/drbd0::/srv::ext4\"\n[watchdog]\nmode = \"required\"\n", ""},
		{"no storage", nodes + "[groups]\ndata = \"n1 Filesystem::filer:/x::/srv::nfs Filesystem::/srv/a::/a::none::bind Filesystem::tmpfs::/b::tmpfs\"\n", ""},
		{"one of them", nodes + "[groups]\ndata = \"n1 Filesystem::tmpfs::/b::tmpfs Filesystem::/dev/sdb::/c\"\n", "holds storage (Filesystem-2, Filesystem)"},
		{"a mistake", nodes + "[groups]\ndata = { line = \"n1 Filesystem::sdb1::/srv\", split_brain = \"accepted\" }\n",
			`data/Filesystem: device "sdb1": expected a path`},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Source{File: "haven.toml", RunDir: t.TempDir(), Text: c.text}.Read()
			if c.wrong == "" && err != nil {
				t.Errorf("refused: %v", err)
			}
			if c.wrong != "" && (err == nil || !strings.Contains(err.Error(), c.wrong)) {
				t.Errorf("got %v, want %q in it", err, c.wrong)
			}
		})
	}
}
