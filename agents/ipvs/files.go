package ipvs

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"haven/agents"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// MissingFiles returns a problem for each program or file of the directors that this node lacks. A
// missing check program marks all its servers down, which would only show after a failover.
// Paths that an unprivileged caller cannot access are ignored.
func MissingFiles(directors ...config.Director) []problem.Problem {
	var missing missingFiles
	for _, d := range directors {
		missing.addCheck(&d.Check)
		for _, s := range d.Servers {
			missing.addCheck(s.Check)
		}
		for _, argv := range [][]string{d.Hooks.ServerUp, d.Hooks.ServerDown, d.Hooks.QuorumUp, d.Hooks.QuorumDown, d.Hooks.Fallback} {
			missing.addProgram(agents.Doubtful, argv, "the hook")
		}
	}
	return missing
}

// missingFiles collects the problems of MissingFiles, each once.
type missingFiles []problem.Problem

func (m *missingFiles) add(code problem.Code, name, fault, fix string) {
	consequence := "it will not run"
	if code == agents.FailoverRisk {
		consequence = "every server that it checks will be reported down on this node"
	}
	p := agents.Warningf(name, "%s: %s; %s", fault, consequence, fix)
	p.Code = code
	if !slices.ContainsFunc(*m, func(other problem.Problem) bool { return other.Key() == p.Key() }) {
		*m = append(*m, p)
	}
}

func (m *missingFiles) addFile(code problem.Code, path, what string) {
	if _, err := os.Stat(path); path != "" && errors.Is(err, fs.ErrNotExist) {
		m.add(code, path, what+" "+path+" was not found on this node", "put it on every node that may run the group")
	}
}

func (m *missingFiles) addProgram(code problem.Code, argv []string, what string) {
	if len(argv) == 0 {
		return
	}
	m.addFile(code, argv[0], what)
	if info, err := os.Stat(argv[0]); err == nil && (info.IsDir() || info.Mode()&0o111 == 0) {
		m.add(code, argv[0], what+" "+argv[0]+" is not executable", "chmod 755 "+phrase.Shell(argv[0]))
	}
}

func (m *missingFiles) addCheck(c *config.HealthCheck) {
	if c == nil {
		return
	}
	m.addProgram(agents.FailoverRisk, c.Command, "the check")
	if len(c.Command) > 1 && filepath.Base(c.Command[0]) == "perl" && filepath.IsAbs(c.Command[1]) {
		m.addFile(agents.FailoverRisk, c.Command[1], "the check") // external-perl of an ldirectord.cf
	}
	m.addFile(agents.FailoverRisk, c.PasswordFile, "password_file")
	m.addFile(agents.FailoverRisk, c.SecretFile, "secret_file")
	m.addFile(agents.FailoverRisk, c.CA, "ca")
	if c.Type == config.CheckExec && c.User != "" {
		if _, err := user.Lookup(c.User); errors.As(err, new(user.UnknownUserError)) {
			m.add(agents.FailoverRisk, c.User, "there is no user "+c.User+" on this node to run a check as", "create it")
		}
	}
}
