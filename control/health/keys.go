package health

import (
	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

// assessKeys reports an unfinished rotation, and the key files of other nodes. The daemon reports its own
// key file itself, in more detail.
func (a *assessment) assessKeys(s api.Status) {
	var changing []string
	for _, n := range s.Nodes {
		a.subject = problem.Subject{Node: n.Name}
		if n.Key.File != "" && n.Name != s.Node {
			a.report(KeyFileProblem(n.Name, n.Key.File))
		}
		if n.Key.Changing {
			changing = append(changing, n.Name)
		}
	}
	a.subject = problem.Subject{}
	if len(changing) > 0 {
		a.report(problem.Problem{
			Level:    problem.Warn,
			Headline: "key rotation is not finished",
			Impact:   "the old key is still accepted on " + phrase.And(changing),
			Fix:      onANode(s, "haven key rotate"),
		})
	}
}

// onANode prefixes a command that a witness refuses with a node on which to run it.
func onANode(s api.Status, command string) string {
	for _, n := range s.Nodes {
		if !n.Witness && n.IsPresent() {
			return runOn(n.Name, command)
		}
	}
	return "on a node: " + command
}

// KeyFileProblem describes a key file that differs from the keys in use.
func KeyFileProblem(node string, state api.KeyFileState) problem.Problem {
	p := problem.Problem{
		Level:    problem.Warn,
		Subject:  problem.Subject{Node: node},
		Headline: headline("the key file on %s is unusable", node),
		Plural:   "have an unusable key file",
		Impact:   "after a restart or reboot the node could not join the cluster",
		Fix:      lines("restore the previous file", "or write a new key to all nodes (not from a witness): haven key rotate"),
	}
	switch state {
	case api.KeyFileChanged:
		p.Headline = headline("the key file on %s has changed, but havend has not reloaded it", node)
		p.Plural = "have a changed key file that havend has not reloaded"
		p.Impact = ""
		p.Fix = runOn(node, "haven configure apply")
	case api.KeyFileOther:
		p.Headline = headline("the key file on %s does not contain the cluster's key", node)
		p.Plural = "have a key file that does not contain the cluster's key"
	}
	return p
}
