package haventoml

import (
	"fmt"
	"strings"
	"testing"

	"haven/config/configtest"
	"haven/config/redact"
)

func withHooks(hooks string) string {
	return configtest.CompleteFile("[groups]\nweb = { line = \"n1 Dummy\", hooks = { " + hooks + " } }\n")
}

func TestGroupHooksAreWrittenAndCompared(t *testing.T) {
	old := mustParse(t, withHooks(`start = "/bin/a", stop = ["/bin/b", "CANARY"], user = "redis", timeout = "1m"`))
	if again := mustParse(t, Format(&old.Cluster)); again.Digest != old.Digest {
		t.Errorf("Format has lost something:\n%s", Format(&old.Cluster))
	}
	changes := Diff(&old.Cluster, &mustParse(t, withHooks(`start = "/bin/c", stop = ["/bin/b", "CANARY2"], user = "redis", timeout = "1m"`)).Cluster)
	if want := "group web changed: hook start /bin/a → /bin/c; hook stop changed"; len(changes) != 1 || changes[0].What != want {
		t.Errorf("got %v, want %s", changes, want)
	}
	if text := redact.Redactor(&old.Cluster)(Format(&old.Cluster)); strings.Contains(text, "CANARY") {
		t.Errorf("an argument is not redacted:\n%s", text)
	}
}

func TestMistakesInGroupHooks(t *testing.T) {
	for hooks, want := range map[string]string{
		`start = "role.sh"`:                  "is not the path of an executable",
		`start = "/bin/role master"`:         `["/bin/role", "master"]`,
		`stnadby = "/bin/a"`:                 `did you mean "standby"?`,
		`stop = "/bin/a", user = "a b"`:      "is not a valid user name",
		`failed = "/bin/a", timeout = "48h"`: "is out of range",
	} {
		if _, err := Parse("haven.toml", []byte(withHooks(hooks))); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", hooks, err, want)
		}
	}
}

// Hooks have a table of their own. The order of the groups is their priority, and must survive that.
func TestHooksAsTable(t *testing.T) {
	const groups = `[groups]
z = "n1 10.0.0.101"

[groups.y]
line = "n1 10.0.0.102"

[groups.y.hooks]
start = ["/bin/true"]

[groups.x]
line = "n1 10.0.0.103"
`
	if text := Format(&mustParse(t, configtest.CompleteFile(groups)).Cluster); !strings.HasSuffix(text, groups) {
		t.Errorf("written as:\n%s", text)
	}
}
