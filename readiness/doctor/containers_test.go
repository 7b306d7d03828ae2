package doctor

import (
	"context"
	"maps"
	"slices"
	"testing"
)

// container returns the answers of engines that have one container.
func container(description string) map[string]string {
	programs := map[string]string{}
	for _, name := range []string{"docker", "podman"} {
		programs[name+" ps --all --quiet"] = "4711\n"
		programs[name+" inspect --format "+inspectFormat+" 4711"] = description + "\n"
	}
	return programs
}

var containerFixtures = []fixture{
	{name: "a quadlet",
		units: mariadbRuns("/usr/bin/podman run --name=db --cgroups=split -d mariadb:11"), programs: container("db no <no value>")},
	{name: "podman with a scope of its own", check: "shutdown", fix: "--cgroups=split",
		units: mariadbRuns("/usr/bin/podman run --cgroups=no-conmon mariadb:11"), programs: container("")},
	{name: "docker, not after its engine", check: "shutdown", fix: "After=docker.service",
		units: mariadbRuns("/usr/bin/docker start -a db"), programs: container("/db no")},
	{name: "a container that restarts", check: "containers", cause: "container db of unit mariadb has the restart policy always",
		units: mariadbRuns("/usr/bin/docker start -a db", "docker.service"), programs: container("/db always")},
	{name: "a project that restarts", check: "containers", cause: "unless-stopped",
		units: mariadbRuns("/usr/bin/docker compose up", "docker.service"), programs: container("/db-1 unless-stopped /srv/db")},
	{name: "a project elsewhere that restarts", check: "containers",
		units: mariadbRuns("/usr/bin/docker-compose -f /opt/db/db.yaml up -d", "docker.service"), programs: container("/db-1 always /opt/db")},
	{name: "a container whose own command says start", check: "containers",
		units: mariadbRuns("/usr/bin/docker run --name=db node npm start", "docker.service"), programs: container("/db always")},
	{name: "another project restarts",
		units: mariadbRuns("/usr/bin/docker compose up", "docker.service"), programs: container("/web-1 always /srv/web")},
	{name: "another container restarts",
		units: mariadbRuns("/usr/bin/docker run --name db mariadb", "docker.service"), programs: container("/mariadb always")},
	{name: "a container of a group for other nodes",
		units: mariadbRuns("/usr/bin/docker start -a db"), programs: container("/db always"),
		change: func(m *Machine) { m.Cluster.Groups[0].Nodes = []string{"n2"} }},
}

// The doctor runs on every node, so it must never repeat a command that starts a container.
func TestDoctorStartsNoContainer(t *testing.T) {
	for _, command := range []string{"podman run -v /srv:/srv db migrate up", "docker compose run db migrate up", "docker exec vpn wg-quick up wg0"} {
		f := fixture{units: mariadbRuns("/usr/bin/" + command), programs: container("")}
		m := f.machine(t)
		run := m.Run
		m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
			if slices.Contains(args, "run") || slices.Contains(args, "exec") {
				t.Errorf("for %q the doctor runs %s %q", command, program, args)
			}
			return run(ctx, program, args...)
		}
		collectFacts(t.Context(), m)
	}
}

func TestImageFacts(t *testing.T) {
	const format = " images --format {{.Repository}}:{{.Tag}}"
	images := map[string]string{
		"podman" + format: "example.org/library/mariadb:11\nlocalhost/db:latest\n", "docker" + format: "mariadb:11\nredis:latest\n",
		"/usr/bin/docker compose --project-directory /srv/db config --images": "redis\nnginx\nexample.org/library/mariadb:11\n",
	}
	for command, want := range map[string]string{
		"podman run --name db mariadb:11": "mariadb:11",
		"podman run --name db mariadb:12": "missing",
		"podman run --name db db":         "db",
		"docker run -w /srv/redis nginx":  "missing",
		"docker compose up":               "example.org/library/mariadb:11 + redis",
		"docker compose -f absent up":     "",
		"docker start -a db":              "",
	} {
		f := fixture{units: mariadbRuns("/usr/bin/" + command), programs: container("")}
		maps.Copy(f.programs, images)
		if got := collectFacts(t.Context(), f.machine(t))["image of mariadb @db"]; got != want {
			t.Errorf("%s: the image is %q, want %q", command, got, want)
		}
	}
	stopped := fixture{units: mariadbRuns("/usr/bin/docker run mariadb:11"), programs: container("")}
	maps.Copy(stopped.programs, images)
	stopped.units["docker"] = service("inactive", "disabled")
	if got := collectFacts(t.Context(), stopped.machine(t))["image of mariadb @db"]; got != "" {
		t.Errorf("a stopped Docker was asked: %q", got)
	}
}
