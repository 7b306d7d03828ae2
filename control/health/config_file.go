package health

import (
	"fmt"
	"path"

	"haven/cluster/api"
)

// assessConfigFile reports a node whose file is not the active configuration.
func (a *assessment) assessConfigFile(n api.NodeStatus) {
	if text, fix := ExplainFile(n.Name, n.File); text != "" {
		a.add(Warn, text, fix)
	}
}

// assessAddresses reports a node that lacks one of its own addresses. Its daemon may still use a former one.
func (a *assessment) assessAddresses(n api.NodeStatus) {
	if n.NoAddress != "" {
		a.add(Warn, fmt.Sprintf("node %s does not have its address %s: after the next start of its daemon that link would be down", n.Name, n.NoAddress),
			fmt.Sprintf("give %s that address, also for its next boot; or correct [nodes] in the file, and apply it",
				n.Name))
	}
}

// ExplainFile returns what is wrong with a node's configuration file, and the remedy. Both are
// empty if the file is the active configuration.
func ExplainFile(node string, f api.FileStatus) (text, fix string) {
	fix = "haven configure restore " + node
	if f.ByHand {
		fix = fmt.Sprintf("make %s on %s the same as on the other nodes; or put it in force there: haven configure reload --force", f.Path, node)
	}
	switch f.State {
	case "":
		return "", ""
	case api.FileEarlier:
		text = "it is an earlier one"
	case api.FileEdited:
		text = "it has been edited"
		if f.Refused == "" {
			text += " (there, haven configure diff shows how, and haven configure reload puts it in force)"
		}
	case api.FileMissing:
		text = f.Path + " is missing"
	case api.FileUnwritten:
		text = "it cannot be written: " + f.Reason
		fix = fmt.Sprintf("make %s writable on %s; Haven tries again every second", path.Dir(f.Path), node)
	default:
		text = "it cannot be used: " + f.Reason
	}
	text = fmt.Sprintf("the file on %s is not the configuration in force: %s", node, text)
	if f.Refused != "" {
		text += fmt.Sprintf("; the last reload on %s has changed nothing", node)
		if f.State != api.FileBroken {
			text += ": " + f.Refused
		}
	}
	return text, fix
}
