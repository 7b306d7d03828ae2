package exec

import (
	"cmp"
	"regexp"
	"strings"

	"haven/config"
)

// containerClient matches a command that asks a container engine to start a container, which is then
// not a child of that command.
var containerClient = regexp.MustCompile(`(?:^|[\s/;&])(docker|podman|nerdctl)(?:-compose)?\s(?:[^;&|\n]*\s)?(?:run|start|up)(?:\s|$)`)

// containerWarning warns about a command that runs a container, which a stop may leave running.
func containerWarning(r config.Resource) string {
	client := containerClient.FindStringSubmatch(cmp.Or(r.Params["command"], strings.Join(r.Args, " ")))
	if client == nil {
		return ""
	}
	return "exec controls only the client " + client[1] + ": if that is killed, the container keeps running but " +
		"is considered stopped; run it as a systemd unit: /usr/share/doc/haven/how-to/containers.md"
}
