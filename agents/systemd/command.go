package systemd

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"haven/internal/diag"
	"haven/internal/limitedfile"
	"haven/internal/process"
)

// Command is how a unit starts its service, with all drop-ins applied (systemd.service(5), systemd.exec(5)).
type Command struct {
	Args []string          // ExecStart= with its variables expanded, the executable first
	Env  map[string]string // Environment= and EnvironmentFile=, without what Service.Start adds
	User string            // empty: root
	Dir  string            // WorkingDirectory=; empty if it is not set
	Main process.ID        // the main process when the unit was read; zero if there was none
}

// execStart holds the properties from which a Command is made.
type execStart struct {
	Args, Environment, EnvironmentFiles []string
	User, Dir                           string
}

func parseExecStart(p map[string]any) (e execStart) {
	commands, _ := p["ExecStart"].([][]any) // a(sasbttttuii)
	if len(commands) > 0 && len(commands[0]) > 1 {
		path, _ := commands[0][0].(string)
		argv, _ := commands[0][1].([]string)
		e.Args = append([]string{path}, argv[min(1, len(argv)):]...)
	}
	files, _ := p["EnvironmentFiles"].([][]any) // a(sb)
	for _, file := range files {
		path, _ := file[0].(string)
		e.EnvironmentFiles = append(e.EnvironmentFiles, path)
	}
	e.Environment, _ = p["Environment"].([]string)
	e.User, _ = p["User"].(string)
	dir, _ := p["WorkingDirectory"].(string)
	e.Dir = strings.TrimLeft(dir, "!-") // the prefix means that the directory may be missing
	return e
}

// commandTimeout limits the first query of StartCommand.
const commandTimeout = 5 * time.Second

// StartCommand returns how the unit starts the service. Only the first call waits for systemd. Processes keeps the
// result current, except while the same main process runs: an edit of the unit does not apply to that process.
// The caller must not modify the result.
func (s *Service) StartCommand() (Command, error) {
	if c := s.command.Load(); c != nil {
		return *c, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	var c Command
	err := s.withSession(func(t *session) error {
		current, err := t.inspect(ctx, s.agent.unit)
		if err == nil {
			c, err = s.storeCommand(current)
		}
		return err
	})
	return c, err
}

// RefreshCommand makes the next call of Processes read the unit, even if the same main process is running.
func (s *Service) RefreshCommand() { s.main.Store(nil) }

// storeCommand caches the command of an inspected unit. After an error the previous command stays cached.
func (s *Service) storeCommand(current state) (Command, error) {
	if len(current.Start.Args) == 0 {
		return Command{}, diag.Errorf("the unit %s is not installed, or has no ExecStart=", s.agent.unit)
	}
	c, err := current.Start.resolve(s.agent.units.environmentFile(s.agent.unit))
	if err != nil {
		return c, diag.Errorf("cannot read the environment of %s: %w", s.agent.unit, err)
	}
	if main, err := process.Read(current.MainPID); err == nil {
		c.Main = main.ID
	}
	s.command.Store(&c)
	return c, nil
}

var bracedVariable = regexp.MustCompile(`\$\$|\$\{\w+\}`)

// resolve reads the environment files except skip, and expands the variables ("Command lines" in systemd.service(5)).
func (e execStart) resolve(skip string) (Command, error) {
	c := Command{Env: map[string]string{}, User: e.User, Dir: e.Dir}
	for _, assignment := range e.Environment {
		name, value, _ := strings.Cut(assignment, "=")
		c.Env[name] = value
	}
	for _, pattern := range e.EnvironmentFiles {
		if pattern == skip {
			continue
		}
		files, _ := filepath.Glob(pattern) // systemd has validated the pattern
		for _, file := range files {
			text, err := limitedfile.Read(file)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return c, err
			}
			maps.Copy(c.Env, parseEnvironment(string(text)))
		}
	}

	for _, arg := range e.Args {
		if name, ok := strings.CutPrefix(arg, "$"); ok && variableName.FindString(name) == name {
			c.Args = append(c.Args, SplitWords(c.Env[name])...)
			continue
		}
		c.Args = append(c.Args, bracedVariable.ReplaceAllStringFunc(arg, func(reference string) string {
			if reference == "$$" {
				return "$"
			}
			return c.Env[strings.Trim(reference, "${}")]
		}))
	}
	return c, nil
}

// parseEnvironment parses an EnvironmentFile=.
func parseEnvironment(text string) map[string]string {
	env := map[string]string{}
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		name, value, ok := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		if !ok || variableName.FindString(name) != name {
			continue
		}
		value = strings.TrimSpace(value)
		if strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'") {
			value = strings.Join(SplitWords(value), " ")
		}
		env[name] = value
	}
	return env
}

// Find returns the command line of the first program with one of these base names. It sees through launchers such as
// env and numactl, and through a script that is given to sh -c. env is the program's environment. args is nil if the
// program is not found, as when a script file starts it.
func (c Command) Find(names ...string) (args []string, env map[string]string) {
	env = map[string]string{}
	maps.Copy(env, c.Env)
	commands := [][]string{c.Args}
	isShell := len(c.Args) > 2 && slices.Contains([]string{"sh", "bash", "dash"}, filepath.Base(c.Args[0]))
	if isShell && strings.HasSuffix(c.Args[1], "c") {
		commands = splitScript(c.Args[2], env)
	}

	for _, words := range commands {
		if slices.Contains([]string{".", "source", "cd", "eval"}, words[0]) {
			return nil, nil // this command's effect on the server is unknown
		}
		for i, word := range words {
			if name, value, ok := cutAssignment(word); ok {
				env[name] = value
				continue
			}
			if slices.Contains(names, filepath.Base(word)) && (i == 0 || isLauncher(words[0])) {
				return words[i:], env
			}
		}
	}
	return nil, nil
}

// isLauncher reports whether a command that begins with this word executes the rest of its arguments.
func isLauncher(word string) bool {
	_, _, assigns := cutAssignment(word)
	return assigns || slices.Contains([]string{"exec", "env", "numactl", "nice", "ionice", "taskset", "chrt"}, filepath.Base(word))
}
