package agents_test

import (
	"os"
	"path/filepath"
	"testing"

	"haven/agents"
	"haven/config"
)

// TestMayProvide: what an earlier resource may provide is not missing, but no resource provides
// what is installed on a node.
func TestMayProvide(t *testing.T) {
	link := filepath.Join(t.TempDir(), "app")
	if err := os.Symlink("/srv/app/run", link); err != nil {
		t.Fatal(err)
	}
	reg := newNode(t).registry(false)
	resource := func(agent string, args ...string) config.Resource {
		r := config.Resource{Agent: agent, Args: args}
		reg.SetTraits(&r)
		return r
	}
	for _, c := range []struct {
		path    string
		earlier config.Resource
		want    bool
	}{
		{"/srv/app/run", resource("Filesystem", "/dev/drbd0", "/srv"), true},
		{link, resource("Filesystem", "/dev/drbd0", "/srv"), true},
		{"/opt/app/run", resource("Filesystem", "/dev/drbd0", "/srv"), false},
		{"/usr/local/app/run", resource("Filesystem", "/dev/drbd0", "/usr/local/app"), true},
		{"/usr/local/app/run", resource("ocf:heartbeat:Filesystem", "device=/dev/sdb1", "directory=/usr/local/app"), true},
		{"/usr/local/app/run", resource("systemd:usr-local-app.mount"), true},
		{"/srv", resource("Filesystem", "/dev/drbd0", "/srv"), false}, // it has to be there before
		{"/dev/drbd0", resource("drbddisk", "r0"), true},
		{"/dev/drbd0", resource("Filesystem", "/dev/sda1", "/srv"), false},
		{"/srv/app/run", resource("mount-it"), true},
		{"/usr/sbin/nginx", resource("mysql"), false},
		{"/srv/app/run", resource("10.0.0.100"), false},
		{"/srv/app/run", resource("exec", "/usr/bin/other"), false},
		{"", resource("Filesystem", "/dev/drbd0", "/srv"), true},
		{"", resource("Delay", "5"), false},
	} {
		if got := (&agents.Call{Earlier: []config.Resource{c.earlier}}).MayProvide(c.path); got != c.want {
			t.Errorf("%s after %s %v: %v", c.path, c.earlier.Agent, c.earlier.Args, got)
		}
	}
}
