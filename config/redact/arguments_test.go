package redact_test

import (
	"strings"
	"testing"

	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
)

func TestArgumentsAreRemovedWhereAProgramPrintsThem(t *testing.T) {
	loaded, err := haventoml.Parse("haven.toml", []byte(`cluster = "office"
[nodes]
node1 = ["10.0.0.11"]
[alerts.pager]
exec = ["/etc/pager", "--to=CANARY-alert"]
[groups.shop]
line = "node1 Filesystem::/dev/sdb::/srv::ext4 exec::/usr/bin/worker::CANARY-word mine::CANARY-script server"
needs = ["own"]
hooks = { start = ["/bin/sh", "-c", "sleep 1; notify 'CANARY-hook'; /etc/init.d/other start shop node1 10.0.0.11"] }
[resources.server]
agent = "exec"
params = { command = "/usr/bin/x --verbose CANARY-command https://example.org/CANARY-path?to=everybody" }
[checks.own]
type = "exec"
command = ["/etc/alive", "CANARY-base64=="]
`))
	if err != nil {
		t.Fatal(err)
	}
	hide := redact.Arguments(&loaded.Cluster, func(r config.Resource) bool { return r.Agent == "mine" })
	const printed = "CANARY-alert, CANARY-word, CANARY-script, CANARY-hook, CANARY-command, CANARY-base64==, " +
		"https://example.org/CANARY-path?to=everybody"
	if got := hide(printed); strings.Contains(got, "CANARY") {
		t.Errorf("an argument is left in %q", got)
	}
	const harmless = "start of shop on node1 (10.0.0.11): sleep, /etc/init.d/other --verbose, ext4"
	if got := hide(harmless); got != harmless {
		t.Errorf("got %q", got)
	}
}
