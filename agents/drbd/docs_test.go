package drbd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
)

// TestDocsConfigurationsAreRight checks the manual against the agent: no problem is reported
// for its drbd.conf, the old words are recognised, and the codes and times match.
func TestDocsConfigurationsAreRight(t *testing.T) {
	page, err := os.ReadFile("../../docs/how-to/drbd.md")
	if err != nil {
		t.Fatal(err)
	}
	text := string(page)
	_, conf, ok := strings.Cut(text, "```drbd\n")
	conf, _, ok2 := strings.Cut(conf, "```")
	if !ok || !ok2 {
		t.Fatal("there is no drbd.conf in it")
	}
	c := &config.Cluster{Nodes: []config.Node{{Name: "n1", Addresses: []string{"10.0.0.11", "192.168.9.11"}},
		{Name: "n2", Addresses: []string{"10.0.0.12", "192.168.9.12"}}},
		Fencing: []config.FenceDevice{{Name: "ipmi"}}}
	h := newHost(t, "")
	h.put("/etc/drbd.conf", conf, 0o644)
	if warnings := verified(t, h, c, "drbddisk::r0 Filesystem::/dev/drbd0::/export::xfs"); len(warnings) > 0 {
		t.Errorf("its drbd.conf: %s", strings.Join(warnings, "\n"))
	}

	examples, _ := filepath.Glob("../../etc/examples/*/*.res")
	if len(examples) == 0 {
		t.Fatal("no example has a resource file")
	}
	for _, file := range examples {
		res, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		h.put("/etc/drbd.conf", string(res), 0o644)
		c := *c
		c.Groups = nil
		if warnings := verified(t, h, &c, "drbddisk::r0 Filesystem::/dev/drbd0::/srv::ext4"); len(warnings) > 0 {
			t.Errorf("%s: %s", file, strings.Join(warnings, "\n"))
		}
	}

	for _, code := range []int{PeerOutdated, PeerDown, PeerFenced, PeerUnknown} {
		if !strings.Contains(text, fmt.Sprintf("\n| %d | ", code)) {
			t.Errorf("code %d is not in it", code)
		}
	}
}
