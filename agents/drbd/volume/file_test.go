package volume

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/agents/drbd"
	"haven/agents/drbd/drbdtest"
	"haven/agents/internal/agentstest"
	"haven/config"
)

func TestFileHasNoWarnings(t *testing.T) {
	for _, version := range []string{"8.4.11", "9.2.18"} {
		cluster := testCluster()
		pair := blankPair()
		for i, address := range []string{"fd00::11", "fd00::12"} {
			cluster.Nodes[i].Addresses = []string{address}
			pair[i].Host.Version = version
		}
		pair[1].Host.Name = "other.example"
		files, err := Create{Cluster: cluster, Secret: "s3"}.resourceFiles(&situation{resource: "r0", copies: pair})
		if err != nil || !strings.Contains(files[0], "address ipv6 [fd00::12]:7788;") {
			t.Fatalf("got %v:\n%s", err, files[0])
		}

		if files[0] != files[1] || !strings.Contains(files[0], `shared-secret "s3";`) {
			t.Errorf("the files differ, or lack the secret: %q", files)
		}

		root := t.TempDir()
		tree := map[string]string{"etc/drbd.conf": files[0], "proc/drbd": "version: " + version, "usr/bin/haven": "", "sbin/drbdadm": ""}
		for name, text := range tree {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		group := config.Group{
			Nodes:     []string{"n1", "n2"},
			Resources: []config.Resource{{Agent: "drbddisk", Args: []string{"r0"}}},
		}
		agent := drbd.Agent{Root: root, Programs: drbdtest.Programs(root)}
		if warnings := agentstest.Warnings(t, &agent, cluster, &group, 0); len(warnings) > 0 {
			t.Errorf("DRBD %s: %q", version, warnings)
		}
	}
}

var handWritten = []string{
	"resource r0 { disk /dev/a; disk { on-io-error detach; } on n1 { } on n2 { } }",
	"resource r0 { on n1 { disk /dev/a; } on n2 { meta-disk internal; disk /dev/a; } } # note",
}

func TestSetDisk(t *testing.T) {
	for _, text := range handWritten {
		edited, ok := setDisk(text, "n2", "/dev/b")
		if !ok || diskOf(edited, "n1") != "/dev/a" {
			t.Errorf("%s becomes %s, %v", text, edited, ok)
		}
	}
}

func FuzzSetDisk(f *testing.F) {
	for _, text := range handWritten {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		edited, ok := setDisk(text, "n2", "/dev/b")
		if again, _ := setDisk(edited, "n2", "/dev/b"); ok && again != edited {
			t.Errorf("a second edit changes %q to %q", edited, again)
		}
	})
}
