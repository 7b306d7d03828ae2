package changeover

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// The cluster managers that Haven replaces, by the names of their systemd units.
const (
	Keepalived = "keepalived"
	Heartbeat  = "heartbeat"
	Pacemaker  = "pacemaker"
)

// OldManager is what a converter knows about the cluster manager that Haven replaces. The plan's preflight compares
// this information with each node.
type OldManager struct {
	Name string // Keepalived, Heartbeat or Pacemaker
	// Files are the configuration files that were converted. The preflight stops if a node has another content,
	// apart from comments and spacing. A node's main file comes before the files that it includes.
	Files []File
	// Scripts are the absolute paths of scripts that keep running after the migration although the haven.toml
	// does not name them, such as Heartbeat's respawn commands. Like the checks, hooks and resource scripts of
	// the haven.toml, they are searched for lines that stop the old manager.
	Scripts []string
}

// File is a configuration file of the old manager.
type File struct {
	Node    string // empty: the conversion assumes this content on every node that has no File of its own at Path
	Path    string // where the node has the file, such as /etc/ha.d/haresources; not the path of the copy that was read
	Content string
}

// preflightSteps returns the steps that stop the plan, before the old manager is touched, at anything that
// would take a service down.
func (c *Conversion) preflightSteps(cluster *config.Cluster, first string) []Step {
	steps := []Step{{
		Description: "Run the preflight. It runs each health check once, and fails if it finds anything that would take a service down.",
		Nodes:       NodeNames(cluster),
		Commands: []string{phrase.Shell(slices.Concat([]string{"haven", "convert", "preflight", c.Old.Name},
			c.Old.fileArguments(&c.Cluster), c.Old.Scripts)...)},
	}}
	if len(cluster.Nodes) == 1 {
		return steps
	}
	return append(steps, Step{
		Description: "Compare the nodes' files and scripts. If you change haven.toml now, repeat the plan from the start.",
		Nodes:       []string{first},
		Commands:    []string{"haven convert compare"},
	})
}

// fileArguments returns an argument for each path: PATH=SUM if all nodes have the same content, and otherwise
// PATH=NODE:SUM,NODE:SUM.
func (o OldManager) fileArguments(c *config.Cluster) (args []string) {
	var paths []string
	sums := map[string]map[string]string{} // by path and node
	for _, f := range o.Files {
		if sums[f.Path] == nil {
			sums[f.Path] = map[string]string{}
			paths = append(paths, f.Path)
		}
		sums[f.Path][f.Node] = Checksum(f.Content)
	}
	for _, path := range paths {
		var all, byNode []string
		for _, n := range c.Nodes {
			sum := cmp.Or(sums[path][n.Name], sums[path][""])
			all = append(all, sum)
			if sum != "" && !n.Witness {
				byNode = append(byNode, n.Name+":"+sum)
			}
		}
		if len(byNode) == len(all) && len(slices.Compact(all)) == 1 {
			byNode = all[:1]
		}
		args = append(args, path+"="+strings.Join(byNode, ","))
	}
	return args
}

// CheckFile compares a file of this machine with an argument of the plan's preflight command. node is this machine's name.
func CheckFile(arg, node string) problem.List {
	path, sums, _ := strings.Cut(arg, "=")
	for entry := range strings.SplitSeq(sums, ",") {
		owner, want, named := strings.Cut(entry, ":")
		if !named {
			want = entry
		} else if owner != node {
			continue
		}
		content, err := config.ReadLimited(path)
		if err != nil {
			return problem.List{{Headline: "cannot compare with the converted file: " + err.Error(), Code: config.Unusable, Level: problem.Warn,
				Fix: "if this node has the file at another path, use that path in this command"}}
		}
		if Checksum(string(content)) != want {
			return problem.List{{Headline: path + " is not the file that was converted for this node", Code: config.Unusable, Level: problem.Warn,
				Fix: "convert again with a current copy of each node's file; otherwise the settings that differ are lost"}}
		}
	}
	return nil
}

// comment matches what all these managers, and TOML, take as a comment.
var comment = regexp.MustCompile(`^\s*[#!].*|\s#.*`)

// Checksum returns a short checksum of a configuration file that ignores comments and spacing. It also ignores
// Heartbeat's ucast lines: each node lists its peers in those lines, and the preflight checks the nodes' addresses
// anyway.
func Checksum(content string) string {
	hash := sha256.New()
	for line := range strings.Lines(content) {
		words := strings.Fields(comment.ReplaceAllString(line, ""))
		if len(words) > 0 && !strings.HasPrefix(words[0], "ucast") {
			fmt.Fprintln(hash, words)
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:4])
}
