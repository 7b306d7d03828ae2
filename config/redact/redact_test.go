package redact_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
)

// TestRedactor: secrets are removed from the printed configuration and from other text that
// quotes them. Other values are kept.
func TestRedactor(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(file, []byte("CANARY-in-a-file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := haventoml.Parse("haven.toml", []byte(`cluster = "office"
[nodes]
n1 = ["10.0.0.11"]
n2 = ["10.0.0.12"]
[fencing.ipmi]
agent = "fence_ipmilan"
targets = ["n1", "n2"]
params = { ip = "10.0.0.90", login = "CANARY-login", passwd = "CANARY\"quoted", K_g = "CANARY-no-name", pw = "CANARY-pw" }
[alerts.ops]
email = ["ops@example.org"]
smtp = "mail.example.org:25"
user = "CANARY-user"
password_file = "`+file+`"
[alerts.pager]
exec = ["/etc/pager", "--to", "CANARY-exec"]
[groups]
web = { line = "n1 10.0.0.100/24 db exec::/usr/bin/worker::CANARY-word script::api_key=CANARY-in-line", needs = ["sql", "page", "own"] }
[resources.db]
agent = "ocf:heartbeat:mysql"
params = { binary = "/usr/sbin/mysqld", replication_passwd = "CANARY-param", command = "/usr/bin/x --now CANARY-command" }
[checks.sql]
type = "mysql"
port = 3307
login = "CANARY-check"
password = "CANARY-password"
send = "SELECT 'CANARY-send'"
[checks.page]
type = "http"
port = 80
expect = "CANARY-expect"
[checks.own]
type = "exec"
command = ["/etc/alive", "CANARY-check-exec", "CANARY-two"]
`))
	if err != nil {
		t.Fatal(err)
	}
	c := &loaded.Cluster
	hide := redact.Redactor(c)
	for _, s := range []string{
		haventoml.Format(c),
		"journal: CANARY-in-a-file, CANARY-no-name, CANARY-param, CANARY\"quoted and CANARY-password were refused",
		`curl -s --token CANARY-x https://me:CANARY-y@example.org/; {"secret":"CANARY-z"} passwd=CANARY-q`,
	} {
		if got := hide(s); strings.Contains(got, "CANARY") {
			t.Errorf("a secret is left in:\n%s", got)
		}
	}
	got := hide(haventoml.Format(c))
	for _, want := range []string{
		`ip = "10.0.0.90"`, `exec = ["/etc/pager"`, `password_file = "` + file, `binary = "/usr/sbin/mysqld"`,
		"exec::/usr/bin/worker", `command = ["/etc/alive"`, "10.0.0.100/24",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not a secret but was hidden:\n%s", want, got)
		}
	}
	if _, err := haventoml.Parse("haven.toml", []byte(got)); err != nil {
		t.Errorf("the redacted configuration does not parse: %v", err)
	}
	if quiet := "10:00 node n2 is offline: silent for 2 s; /etc/haven/key has mode 0600\n"; redact.Redactor(nil)(quiet) != quiet {
		t.Errorf("%q was changed", quiet)
	}
}

// TestEverySecretWordIsHiddenEverywhere: error excerpts, diffs, reports and messages hide the same keys.
func TestEverySecretWordIsHiddenEverywhere(t *testing.T) {
	keys := strings.FieldsSeq(`password passwd passphrase pass db_pass mysql_pwd secret token apikey api_key api-key
		access_key secret_key community credential webhook`)
	for key := range keys {
		file := func(params, value string) []byte {
			return fmt.Appendf(nil, `cluster = "c"
[nodes]
n1 = ["10.0.0.11"]
[groups]
db = "n1 db"
[resources.db]
%s = { %s = %q }
`, params, key, value)
		}
		parse := func(value string) *config.Cluster {
			loaded, err := haventoml.Parse("haven.toml", file("params", value))
			if err != nil {
				t.Fatal(err)
			}
			return &loaded.Cluster
		}
		_, err := haventoml.Parse("haven.toml", file("parms", "CANARY"))
		if err == nil {
			t.Fatal("a misspelt key is accepted")
		}

		for where, text := range map[string]string{
			"an error":  err.Error(),
			"a diff":    fmt.Sprint(haventoml.Diff(parse("CANARY"), parse("CANARY2"))),
			"a report":  redact.Redactor(nil)(string(file("params", "CANARY"))),
			"a message": redact.Censor(parse("CANARY"))("CANARY is wrong"),
			"a command": redact.HidePasswords("x --" + key + " CANARY"),
		} {
			if strings.Contains(text, "CANARY") {
				t.Errorf("%s shows the value of %s", where, key)
			}
		}
	}
}
