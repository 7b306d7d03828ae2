package health

import (
	"fmt"
	"strings"

	"haven/cluster/api"
)

// assessKeys reports an unfinished rotation, and the key files of other nodes. The daemon reports its own
// key file itself, in more detail.
func (a *assessment) assessKeys(s api.Status) {
	var changing []string
	for _, n := range s.Nodes {
		a.subject = subject{node: n.Name}
		if n.Key.File != "" && n.Name != s.Node {
			p := KeyFileProblem(n.Name, n.Key.File)
			a.add(p.Level, p.Headline, p.Fix)
		}
		if n.Key.Changing {
			changing = append(changing, n.Name)
		}
	}
	a.subject = subject{}
	if len(changing) > 0 {
		a.add(Warn, "the change of the key is not finished: the old key still works on "+strings.Join(changing, ", "),
			onANode(s, "haven key rotate"))
	}
}

// onANode prefixes a command that a witness refuses with a node on which to run it.
func onANode(s api.Status, command string) string {
	for _, n := range s.Nodes {
		if !n.Witness && Present(n) {
			return fmt.Sprintf("on %s: %s", n.Name, command)
		}
	}
	return "on a node: " + command
}

// KeyFileProblem describes a key file that differs from the keys in use.
func KeyFileProblem(node string, state api.KeyFileState) Problem {
	const rewrite = "put the previous file back; or write new ones everywhere, on a node: haven key rotate"
	switch state {
	case api.KeyFileChanged:
		return Problem{Level: Warn, Headline: fmt.Sprintf("the key file on %s has changed, and its daemon still uses the previous keys", node),
			Fix: fmt.Sprintf("on %s: haven configure reload", node)}
	case api.KeyFileOther:
		return Problem{Level: Warn, Fix: rewrite,
			Headline: fmt.Sprintf("the key file on %s has another key than its daemon uses: after a restart the others would not hear it", node)}
	}
	return Problem{Level: Warn, Headline: node + " would not join after a reboot: its key file cannot be used", Fix: rewrite}
}
