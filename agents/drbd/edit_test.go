package drbd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
	"haven/internal/process"
)

func TestWithFencing(t *testing.T) {
	const (
		policy  = "fencing resource-and-stonith;"
		handler = `fence-peer "/usr/bin/haven drbd fence-peer";`
	)
	for _, c := range []struct {
		name, text, want string
		isVersion9       bool
	}{
		{
			name: "new sections, beside a statement of the same name",
			text: "resource r0 {\n  disk /dev/vdb; # M\xfcller's\n}\n",
			want: "resource r0 {\n  disk /dev/vdb; # M\xfcller's\n  disk { " + policy + " }\n  handlers { " + handler + " }\n}\n",
		},
		{
			name: "existing sections in both layouts",
			text: "resource \"r0\" {\n\tdisk {\n\t\t# fencing dont-care;\n\t}\n\thandlers { split-brain \"mail }\"; }\n}",
			want: "resource \"r0\" {\n\tdisk {\n\t\t# fencing dont-care;\n\t\t" + policy + "\n\t}\n\thandlers { split-brain \"mail }\"; " + handler + " }\n}",
		},
		{
			name: "Heartbeat's settings",
			text: "resource r0 { disk { fencing resource-only; } handlers {\noutdate-peer\n\"drbd-peer-outdater\";\n} }",
			want: "resource r0 { disk { " + policy + " # before Haven: fencing resource-only;\n } handlers {\n" +
				handler + " # before Haven: outdate-peer \"drbd-peer-outdater\";\n} }",
		},
		{
			name: "the policy of one volume",
			text: "resource r0 { volume 0 { disk { fencing dont-care; } } volume 1 { } }",
			want: "resource r0 { volume 0 { disk { " + policy + " # before Haven: fencing dont-care;\n } } volume 1 { } disk { " + policy +
				" } handlers { " + handler + " } }",
		},
		{
			name: "other resources and the section common", isVersion9: true,
			text: "common { net { fencing dont-care; } } resource r0 { net { } } resource r00 { net { } }",
			want: "common { net { fencing dont-care; } } resource r0 { net { " + policy + " } handlers { " + handler + " } } resource r00 { net { } }",
		},
		{name: "another resource", text: "resource r1 { }"},
		{name: "a missing brace", text: "resource r0 { net {"},
	} {
		got, ok := withFencing(c.text, "r0", "/usr/bin/haven", !c.isVersion9)
		if got != c.want || ok != (c.want != "") {
			t.Errorf("%s: got %t and\n%s\nwant\n%s", c.name, ok, got, c.want)
		}
		if again, _ := withFencing(got, "r0", "/usr/bin/haven", !c.isVersion9); again != got {
			t.Errorf("%s: the second edit gives\n%s", c.name, again)
		}
	}
}

func TestCorrectSetup(t *testing.T) {
	for _, c := range []struct {
		name, sections, group string
		requires              config.Requires
		isRefused, wantsEdit  bool
	}{
		{name: "a plain file", group: "g", requires: config.RequiresQuorum, wantsEdit: true},
		{name: "another group", group: "other", requires: config.RequiresQuorum},
		{name: "an accepted split brain", group: "g", requires: config.RequiresNothing},
		{name: "the user's own handler", sections: `handlers { fence-peer "/root/mine"; }`, group: "g", requires: config.RequiresQuorum},
		{name: "a draft that drbdadm refuses", group: "g", requires: config.RequiresQuorum, isRefused: true},
	} {
		h := newKeptHost(t, c.sections)
		main, target := filepath.Join(h.root, "/etc/drbd.conf"), filepath.Join(h.root, "/srv/r0.res")
		plain, _ := os.ReadFile(main)
		before := "# resource r0 on n1: not ignored\n# defined at /etc/drbd.conf:1\n" + string(plain) // the host dumps the file verbatim
		h.put("/srv/r0.res", before, 0o600)
		if os.Remove(main) != nil || os.Symlink(target, main) != nil {
			t.Fatal("cannot make the link")
		}
		h.do = func(command string) process.Output {
			if c.isRefused && strings.Contains(command, "--config-file") {
				return process.Output{Exit: 10}
			}
			return process.Output{}
		}
		cluster := pairOf("n1", "n2")
		cluster.Groups = []config.Group{{Name: "g", Nodes: []string{"n1", "n2"}, Requires: c.requires, Resources: []config.Resource{h.kept.Resource}}}

		changes, err := h.kernel().CorrectSetup(t.Context(), cluster, "n1", []string{c.group})
		after, _ := os.ReadFile(target)
		r, _ := FindResource(string(after), "r0")
		if (err != nil) != c.isRefused || (len(changes) == 1) != c.wantsEdit || r.hasHavensFencing() != c.wantsEdit {
			t.Errorf("%s: %q, %v:\n%s", c.name, changes, err, after)
		}
		if !c.wantsEdit && string(after) != before {
			t.Errorf("%s: the file has changed:\n%s", c.name, after)
		}
		if info, err := os.Stat(target); err != nil || info.Mode() != 0o600 {
			t.Errorf("%s: the file has lost its mode: %v", c.name, err)
		}
	}
}
