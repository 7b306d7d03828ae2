package haventoml

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/config/configtest"
	"haven/problem"
)

// TestResourceCheck: a table without an agent changes only the check of what its name means, and survives Format.
func TestResourceCheck(t *testing.T) {
	for _, word := range []string{"nginx", "systemd:nginx.service", "lsb:nginx", "ocf:heartbeat:nginx", "10.0.0.100/24"} {
		for _, check := range []string{`{ type = "http", path = "/" }`, `"http"`, `{ process = "nginx", fall = 2 }`, `{ port = 80 }`,
			`{ type = "exec", command = ["/bin/x", "-pCANARY"], user = "root" }`, `{ type = "redis", password = "CANARY" }`} {
			line := fmt.Sprintf("[groups]\nweb = 'n1 %s'\n", word)
			plain := mustParse(t, configtest.CompleteFile(line)).Cluster
			c := mustParse(t, configtest.CompleteFile(line+fmt.Sprintf("[resources.%q]\ncheck = %s\n", word, check))).Cluster
			if d := Diff(&plain, &c); len(d) != 1 || strings.Contains(d[0].What, ";") || !strings.Contains(d[0].What, "check added") {
				t.Errorf("%s, %s: %v", word, check, d)
			}
			if again := mustParse(t, Format(&c)).Cluster; again.Digest() != c.Digest() {
				t.Errorf("%s, %s: %v after\n%s", word, check, Diff(&c, &again), Format(&c))
			}
			other := mustParse(t, strings.ReplaceAll(Format(&c), "CANARY", "CANARY2")).Cluster
			if shown := fmt.Sprint(Diff(&c, &other), DescribeCheck(c.Groups[0].Resources[0].Check)); strings.Contains(shown, "CANARY") {
				t.Errorf("a secret is shown: %s", shown)
			}
		}
	}
}

func TestNeedThatOnlyPassesOnTheOwner(t *testing.T) {
	const app = "\n[resources.app]\nagent = 'exec'\nparams = { command = '%s' }"
	for _, c := range []struct {
		line, check string
		refused     bool
	}{
		{"nginx", "type = 'http'", true},
		{"systemd:mariadb.service", "port = 3306", true},
		{"mariadb", "process = '/usr/sbin/mariadbd'", true},
		{"worker", "process = 'worker'", true},
		{"worker", "unit = 'worker.service'", true},
		{"worker", "port = 7\naddress = '10.0.0.100'", true},
		{"worker", "port = 7\n[resources.worker]\ncheck = { port = 7 }", true},
		{"answer::7", "port = 7", true},
		{"Filesystem::/dev/x::/srv", "file = '/srv/ready'", true},
		{"srv-www.mount", "type = 'exec'\ncommand = '/srv/www/alive'", true},
		{"app", "process = 'server'" + fmt.Sprintf(app, "cd /; exec /bin/server"), true},
		{"app", "port = 8080" + fmt.Sprintf(app, "server 10.0.0.100:8080"), true},
		{"app", "port = 8080" + fmt.Sprintf(app, "server --listen=127.0.0.1:8080"), true},
		{"app", "port = 8080" + fmt.Sprintf(app, "python3 -m http.server 8080"), true},

		{"worker", "type = 'http'", false},
		{"nginx", "type = 'mysql'", false},
		{"nginx", "type = 'http'\naddress = '10.0.0.1'", false},
		{"nginx", "type = 'http'\n[resources.nginx]\ncheck = { port = 8080 }", false},
		{"Filesystem::/dev/x::/srv", "file = '/srv'", false},
		{"Filesystem::/dev/x::/srv", "file = '/srv2/ready'", false},
		{"realserver::10.0.0.100", "port = 80\naddress = '10.0.0.100'", false},
		{"app", "type = 'pgsql'" + fmt.Sprintf(app, "server --db 127.0.0.1:5432 :80"), false},
	} {
		_, err := Parse("haven.toml", []byte(configtest.CompleteFile(fmt.Sprintf(
			"[groups]\nweb = { line = 'n1 10.0.0.100 %s', needs = ['c'] }\n[checks.c]\n%s\n", c.line, c.check))))
		problems, _ := err.(problem.List) //nolint:errorlint // Parse returns it unwrapped
		hinted := slices.ContainsFunc(problems, func(p problem.Problem) bool { return strings.Contains(p.Fix, "check = {") })
		if (err != nil) != c.refused || hinted != c.refused {
			t.Errorf("%s with %q: %v", c.line, c.check, err)
		}
	}
}
