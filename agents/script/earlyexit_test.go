package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestQuits: an init script that exits before it checks its action is detected without running
// it, but only if it is certain to do so.
func TestQuits(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"daemon": "", "off": "ENABLED=0\n", "elsewhere": "# where it is\nDAEMON=DIR/daemon\n", "functions": "daemon() {\n\tDAEMON=$1\n}\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name, text string
		missing    string // empty and line 0: it does not end
		line       string
	}{
		{"there", "DAEMON=DIR/daemon\n[ -x \"$DAEMON\" ] || exit 0\n", "", ""},
		{"missing", "NAME=httpd\nDAEMON=DIR/$NAME\n[ -x \"$DAEMON\" ] || exit 0\n", "DIR/httpd", "line 4"},
		{"with test", "test -x DIR/httpd || exit 0 # not installed\n", "DIR/httpd", "line 2"},
		{"with &&", "[ ! -x DIR/httpd ] && exit 5\n", "DIR/httpd", "line 2"},
		{"with if", "if [ ! -f DIR/httpd ]; then\n\techo 'it is not installed'\n\texit 0\nfi\n", "DIR/httpd", "line 2"},
		{"with if and then below", "if ! [ -f \"DIR/httpd\" ]\nthen\n\texit 0\nfi\n", "DIR/httpd", "line 2"},
		{"in one line", "if [ ! -f DIR/httpd ]; then exit 0; fi\n", "DIR/httpd", "line 2"},
		{"with braces", "[ -x DIR/httpd ] || {\n\techo missing\n\texit 0\n}\n", "DIR/httpd", "line 2"},
		{"one of two", "[ -x DIR/daemon ] && [ -f DIR/httpd.conf ] || exit 0\n", "DIR/httpd.conf", "line 2"},
		{"either of two", "[ -x DIR/httpd ] || [ -x DIR/daemon ] || exit 0\n", "", ""},
		{"switched off", "ENABLED=1\nif [ -r DIR/off ]; then\n\t. DIR/off\nfi\ntest \"$ENABLED\" != \"0\" || exit 0\n", "", "line 6"},
		{"path of a file that it reads", "DAEMON=DIR/httpd\n[ -r DIR/elsewhere ] && . DIR/elsewhere\ntest -x $DAEMON || exit 0\n", "", ""},
		{"after functions that it reads", ". DIR/functions\nDAEMON=DIR/httpd\ntest -x $DAEMON || exit 0\n", "DIR/httpd", "line 4"},
		{"functions after it", "DAEMON=DIR/httpd\n. DIR/functions\ntest -x $DAEMON || exit 0\n", "", ""},
		{"a file that nobody knows", "DAEMON=DIR/httpd\n. \"$1\"\ntest -x $DAEMON || exit 0\n", "", ""},
		{"in a branch", "if [ -e DIR/off ]; then\nDAEMON=DIR/daemon\nelse\nDAEMON=DIR/httpd\nfi\ntest -x $DAEMON || exit 0\n", "", ""},
		{"test in a branch", "if [ \"$1\" = start ]; then\n\ttest -x DIR/httpd || exit 0\nfi\n", "", ""},
		{"test in a function", "start() {\n\ttest -x DIR/httpd || exit 5\n}\n", "", ""},
		{"for an action", "case \"$1\" in\nstart)\n\ttest -x DIR/httpd || exit 5\n;;\nesac\n", "", ""},
		{"of the environment", "[ \"$EUID\" = 0 ] || exit 4\n", "", ""},
		{"default of a variable", "DAEMON=${HTTPD:-DIR/httpd}\ntest -x $DAEMON || exit 0\n", "", ""},
		{"of a command", "DAEMON=$(command -v httpd)\ntest -x \"$DAEMON\" || exit 0\n", "", ""},
		{"makes what is missing", "[ -d DIR/run ] || mkdir DIR/run\nexit 0\n", "", ""},
		{"another language", "", "", ""},
	} {
		first := "#!/bin/sh\n"
		if c.text == "" {
			first = "#!/usr/bin/perl\ntest -x DIR/httpd || exit 0;\n"
		}
		path := filepath.Join(dir, "script")
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(first+c.text, "DIR", dir)), 0o755); err != nil {
			t.Fatal(err)
		}
		missing, why := findEarlyExit(path)
		if missing != strings.ReplaceAll(c.missing, "DIR", dir) || (why == "") != (c.line == "") || !strings.Contains(why, c.line) {
			t.Errorf("%s: %q, %q", c.name, missing, why)
		}
	}
}
