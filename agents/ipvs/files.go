package ipvs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"haven/config"
)

// Missing returns a warning for each program or file of a director that this node lacks. A
// missing check program marks all its servers down, which would only show after a failover.
// Paths that an unprivileged caller cannot access are ignored.
func Missing(d *config.Director) []string {
	var texts []string
	warn := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	file := func(path, what, without string) {
		if path == "" {
			return
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			warn("%s %s is not on this node: %s; put it on every node that may run the group", what, path, without)
		}
	}
	program := func(argv []string, what, without string) {
		if len(argv) == 0 {
			return
		}
		file(argv[0], what, without)
		if info, err := os.Stat(argv[0]); err == nil && (info.IsDir() || info.Mode()&0o111 == 0) {
			warn("%s %s is not executable: %s; chmod 755 %[2]s", what, argv[0], without)
		}
	}
	const down = "every server that it checks is down here"
	check := func(c *config.HealthCheck) {
		if c == nil {
			return
		}
		program(c.Command, "the check", down)
		if len(c.Command) > 1 && filepath.Base(c.Command[0]) == "perl" && filepath.IsAbs(c.Command[1]) {
			file(c.Command[1], "the check", down) // external-perl of an ldirectord.cf
		}
		file(c.PasswordFile, "password_file", down)
		file(c.SecretFile, "secret_file", down)
		file(c.CA, "ca", down)
		if c.Type == config.CheckExec && c.User != "" {
			var unknown user.UnknownUserError
			if _, err := user.Lookup(c.User); errors.As(err, &unknown) {
				warn("there is no user %s on this node to run a check as: %s", c.User, down)
			}
		}
	}
	check(&d.Check)
	for _, s := range d.Servers {
		check(s.Check)
	}
	for _, argv := range [][]string{d.Hooks.ServerUp, d.Hooks.ServerDown, d.Hooks.QuorumUp, d.Hooks.QuorumDown, d.Hooks.Fallback} {
		program(argv, "the hook", "it will not run")
	}
	return texts
}
