package main

import (
	"strings"
	"testing"

	"haven/cmd/haven/internal/clitest"
)

const webGroup = threeVotes + "\n[groups]\nweb = 'n1 10.0.0.100/24 nginx.service' # the shop\n"

func TestSettings(t *testing.T) {
	c := newEditedCluster(t, webGroup)
	clitest.Golden(t, "settings", c.Show(t,
		"configure get deadtime",
		"configure set deadtime=3s groups.web.auto_failback=True",
		"--json configure set deadtime 3s",
		"--json configure set resources.nginx.service.check=http resources.nginx.service.check.path=/alive",
		"configure set groups.web.nodes+=n1",
		"configure set groups.web.nodes-=n2 --dry-run",
		"configure set groups.web.nodes-=n1,n2",
		"configure get groups.web",
		"configure get resources.nginx.service.check",
		"--json configure get groups.web.nodes",
		"--json configure get metrics",
		"configure get groups.wbe.line",
		"configure set deadtime=5s groups.web.auto_failbak=true",
		"configure set deadtime=5",
		"configure set deadtime",
		"configure set quorum=stop",
		"configure set two_node=fence",
		"configure set web.auto_failback=true",
		"configure set alerts.new.emial=ops@example.org",
		"configure set groups.web+=php",
		"configure add web php --before nginx.service --dry-run",
		"--json configure add web php --after 10.0.0.100",
		"configure add web php",
		"configure add shop php",
		"configure remove web 10.0.0.100",
		"--json configure remove web nginx.service",
		"configure remove web nginx.service",
		"--json configure unset deadtime groups.web.auto_failback",
		"configure unset deadtime",
		"configure show",
	))
}

func TestKeysAreCompleted(t *testing.T) {
	c := newEditedCluster(t, webGroup)
	for typed, want := range map[string]string{
		"set dead":                             "deadtime= :6",
		"get dead":                             "deadtime :4",
		"unset gr":                             "groups. :6",
		"set groups.":                          "groups.web. :6",
		"set groups.web.requires=q":            "groups.web.requires=quorum :4",
		"set resources.10.0.":                  "resources.10.0.0.100/24. :6",
		"get resources.nginx.service.monitor.": "resources.nginx.service.monitor.interval resources.nginx.service.monitor.timeout :4",
		"set alerts.new.em":                    "alerts.new.email= :6",
		"set nothing.":                         ":4",
		"remove web ng":                        "nginx.service :4",
	} {
		text, _ := c.Haven(t, strings.Fields("__complete configure "+typed)...)
		if got := strings.Join(strings.Fields(text), " "); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	c := newEditedCluster(t, webGroup)
	for _, args := range [][]string{
		{"set", "alerts.a.webhook=https://example.org/hunter1", "resources.nginx.service.params.db_password=a\"b hunter2",
			"groups.web.hooks.start=/bin/x --password hunter3"},
		{"get"}, {"get", "--json"}, {"get", "alerts.a.webhook"},
		{"unset", "--json", "alerts", "resources", "groups.web.hooks"},
	} {
		if text, code := c.Haven(t, append([]string{"configure"}, args...)...); code != 0 || strings.Contains(text, "hunter") {
			t.Errorf("%v: exit code %d:\n%s", args, code, text)
		}
	}
}

// Neither change affects the digest.
func TestConcurrentDefinitionIsKept(t *testing.T) {
	c := newEditedCluster(t, webGroup)
	c.rival = webGroup + "\n[resources.theirs]\nagent = 'Dummy'\n"
	want := c.rival + "\n[resources.ours]\nagent = \"Dummy\"\n"
	if text := c.Show(t, "configure set resources.ours.agent=Dummy"); c.current.Text != want {
		t.Errorf("%s\n%s", text, c.current.Text)
	}
}
