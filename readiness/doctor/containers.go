package doctor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"haven/problem"
)

// containerUnit is a unit of a group whose command starts containers.
type containerUnit struct {
	unit
	name    string
	group   string
	engine  string   // docker or podman
	command []string // the program and its arguments
}

// engineCommand matches a command line that runs an engine, and that engine.
var engineCommand = regexp.MustCompile(`^(?:\S*/)?(docker|podman)(?:-compose)? `)

// containerUnits returns the container units that this node may run. It does not see a container that a script starts.
func (m *Machine) containerUnits(ctx context.Context) (found []containerUnit) {
	units := m.units(ctx, m.services(false)...)
	for _, name := range slices.Sorted(maps.Keys(units)) {
		for _, command := range units[name].execStart {
			line := strings.Join(command.argv, " ")
			engine := engineCommand.FindStringSubmatch(line)
			if group := m.groupOf(name); engine != nil && group != "" {
				found = append(found, containerUnit{units[name], name, group, engine[1], strings.Fields(line)})
				break
			}
		}
	}
	return found
}

// queryEngine runs a query. It leaves a stopped Docker alone, whose socket would start the Docker daemon.
func (m *Machine) queryEngine(ctx context.Context, engine string, args ...string) (string, bool) {
	if engine == "docker" && !m.units(ctx, engine)[engine].active() {
		return "", false
	}
	return m.Run(ctx, engine, args...)
}

// subcommand returns the engine's subcommand, or "". The same words further on belong to the container's own command.
func (u containerUnit) subcommand() string {
	compose := strings.HasSuffix(u.command[0], "-compose")
	for _, word := range u.command[1:] {
		switch {
		case word == "compose":
			compose = true
		case word == "up" && compose, word == "run", word == "start", word == "exec":
			return word
		}
	}
	return ""
}

// option returns the value of --name=VALUE or --name VALUE in the command, or "".
func (u containerUnit) option(name string) string {
	words := strings.Fields(strings.ReplaceAll(strings.Join(u.command, " "), "=", " "))
	if i := slices.Index(words, name); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}

// checkShutdownOrder finds containers that systemd stops at a shutdown without waiting for havend.
func checkShutdownOrder(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, u := range m.containerUnits(ctx) {
		afterDocker := slices.Contains(u.after, "docker.service")
		switch {
		case u.engine == "docker" && !afterDocker && m.units(ctx, "docker")["docker"].isLoaded:
			found = append(found, oneFinding("add After=docker.service to its [Unit] section", "at shutdown, Docker does not wait for unit %s", u.name)...)
		case u.engine == "podman" && u.subcommand() == "run" && !slices.Contains([]string{"split", "disabled"}, u.option("--cgroups")):
			found = append(found, problem.Problem{
				Part:     u.name,
				Headline: fmt.Sprintf("the container of unit %s runs in its own scope", u.name),
				Cause:    "systemd stops that scope early at shutdown, without waiting for havend",
				Fix:      "use podman run --cgroups=split, and add Delegate=yes to its [Service] section",
			})
		}
	}
	return found
}

// inspectFormat prints a container's name, its restart policy, and the directory of its Compose file.
const inspectFormat = `{{.Name}} {{.HostConfig.RestartPolicy.Name}} {{index .Config.Labels "com.docker.compose.project.working_dir"}}`

// checkRestartPolicies finds containers of groups that their engine starts by itself.
func checkRestartPolicies(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, u := range m.containerUnits(ctx) {
		ids, _ := m.queryEngine(ctx, u.engine, "ps", "--all", "--quiet")
		if strings.TrimSpace(ids) == "" {
			continue
		}
		text, _ := m.Run(ctx, u.engine, append([]string{"inspect", "--format", inspectFormat}, strings.Fields(ids)...)...)
		for line := range strings.Lines(text) {
			f := append(strings.Fields(line), "", "", "")
			name := strings.TrimPrefix(f[0], "/")
			policy := f[1]
			project := f[2]
			if (policy == "always" || policy == "unless-stopped") && u.starts(name, project) {
				found = append(found, problem.Problem{
					Group: u.group, Part: name,
					Headline: fmt.Sprintf("container %s of unit %s has the restart policy %s", name, u.name, policy),
					Fix:      "remove --restart from its command, or restart: from its Compose file, and recreate the container",
				})
			}
		}
	}
	return found
}

// starts reports whether the unit starts the container of that name, or the Compose project in that directory.
func (u containerUnit) starts(name, project string) bool {
	switch u.subcommand() {
	case "up":
		return project == u.project()
	case "start":
		return slices.Contains(u.command, name)
	}
	return name == u.option("--name")
}

// project returns the directory of the unit's Compose file.
func (u containerUnit) project() string {
	file := cmp.Or(u.option("-f"), u.option("--file"), "compose.yaml")
	if !path.IsAbs(file) {
		file = path.Join("/", u.workingDirectory, file)
	}
	return cmp.Or(u.option("--project-directory"), path.Dir(file))
}

// imageFacts records for each unit which of the images that the unit names are on this node.
func imageFacts(ctx context.Context, m *Machine, known map[string]string) {
	for _, u := range m.containerUnits(ctx) {
		words, ok := m.namedImages(ctx, u)
		if !ok {
			continue
		}
		local, ok := m.queryEngine(ctx, u.engine, "images", "--format", "{{.Repository}}:{{.Tag}}")
		if !ok {
			continue
		}
		words = slices.DeleteFunc(words, func(word string) bool {
			return !slices.ContainsFunc(strings.Fields(local), func(image string) bool { return isImage(word, image) })
		})
		slices.Sort(words)
		known[groupFact(factImage+u.name, u.group)] = cmp.Or(strings.Join(slices.Compact(words), " + "), "missing")
	}
}

// namedImages returns candidates for the unit's image names. Only the engine knows which argument of `run`
// is the image.
func (m *Machine) namedImages(ctx context.Context, u containerUnit) (words []string, ok bool) {
	if u.subcommand() == "up" { // with any other verb, these words would start the container
		up := slices.Index(u.command, "up")
		args := slices.Concat(u.command[1:up], []string{"--project-directory", u.project(), "config", "--images"})
		text, ok := m.Run(ctx, u.command[0], args...)
		return strings.Fields(text), ok
	}
	name := u.option("--name")
	words = slices.Clone(u.command[1:])
	if i := slices.Index(words, name); i > 0 && words[i-1] == "--name" {
		words = slices.Delete(words, i, i+1)
	}
	return words, u.subcommand() == "run"
}

// isImage reports whether a word names an image, which is given as REPOSITORY:TAG. Either may omit the registry.
func isImage(word, image string) bool {
	if !strings.Contains(path.Base(word), ":") {
		word += ":latest"
	}
	if path.IsAbs(word) {
		return false
	}
	return word == image || strings.HasSuffix(image, "/"+word) || strings.HasSuffix(word, "/"+image)
}
