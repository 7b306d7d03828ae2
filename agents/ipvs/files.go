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

// MissingFiles returns a warning for each program or file of a director that this node lacks. A
// missing check program marks all its servers down, which would only show after a failover.
// Paths that an unprivileged caller cannot access are ignored.
func MissingFiles(d *config.Director) []string {
	var warnings []string
	warn := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(warnings, text) {
			warnings = append(warnings, text)
		}
	}
	checkFile := func(path, what, consequence string) {
		if path == "" {
			return
		}
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			warn("%s %s was not found on this node: %s; put it on every node that may run the group", what, path, consequence)
		}
	}
	checkProgram := func(argv []string, what, consequence string) {
		if len(argv) == 0 {
			return
		}
		checkFile(argv[0], what, consequence)
		if info, err := os.Stat(argv[0]); err == nil && (info.IsDir() || info.Mode()&0o111 == 0) {
			warn("%s %s is not executable: %s; chmod 755 %[2]s", what, argv[0], consequence)
		}
	}
	const down = "every server that it checks will be reported down on this node"
	check := func(c *config.HealthCheck) {
		if c == nil {
			return
		}
		checkProgram(c.Command, "the check", down)
		if len(c.Command) > 1 && filepath.Base(c.Command[0]) == "perl" && filepath.IsAbs(c.Command[1]) {
			checkFile(c.Command[1], "the check", down) // external-perl of an ldirectord.cf
		}
		checkFile(c.PasswordFile, "password_file", down)
		checkFile(c.SecretFile, "secret_file", down)
		checkFile(c.CA, "ca", down)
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
		checkProgram(argv, "the hook", "it will not run")
	}
	return warnings
}
