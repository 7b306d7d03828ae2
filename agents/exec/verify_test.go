package exec

import (
	"testing"

	"haven/agents/internal/agentstest"
	"haven/config"
)

func TestVerifyFindsContainerClients(t *testing.T) {
	warns := func(r config.Resource) bool {
		return len(agentstest.Warnings(t, new(Agent), nil, &config.Group{Resources: []config.Resource{r}}, 0)) > 0
	}
	if !warns(config.Resource{Args: []string{"/usr/bin/docker", "run", "--rm", "nginx"}}) {
		t.Error("no warning for arguments in the line")
	}
	for command, want := range map[string]bool{
		"podman rm -f app; exec podman run --name app nginx": true,
		"cd /srv/app && docker compose -f app.yaml up":       true,
		"docker-compose up":                   true,
		"docker start -a app":                 true,
		"docker logs -f app":                  false,
		"docker pull app; /srv/app/app start": false,
		"/usr/bin/docker-registry run":        false,
		"/srv/docker/app run":                 false,
	} {
		if warns(config.Resource{Params: map[string]string{"command": command}}) != want {
			t.Errorf("%s: want a warning: %t", command, want)
		}
	}
}
