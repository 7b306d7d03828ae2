package heartbeat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/agents/standard"
	"haven/cmd/haven/changeover"
	"haven/config"
	"haven/config/heartbeat"
	"haven/internal/phrase"
	"haven/problem"
)

// Each Heartbeat follows its own haresources, and the files may differ. Haven has one line per group for all
// nodes, so that line gets the resources of all files.

// line is a group merged from the files of all nodes.
type line struct {
	group    config.Group // as in the first file that has the group
	words    []string     // the resources, in start order
	listedBy map[string][]string
	nodes    []string // whose files have this line
}

// combineGroups returns the groups of all files, under short names.
func (c *converter) combineGroups(files []heartbeat.NodeFiles) []config.Group {
	var lines []*line
	for _, f := range files {
		for _, g := range f.Groups {
			l := closestLine(lines, g, f.Node)
			if l == nil {
				l = &line{group: g, listedBy: map[string][]string{}}
				lines = append(lines, l)
			}
			c.addToLine(l, g, f)
		}
	}

	var groups []config.Group
	for _, l := range lines {
		for _, word := range l.words {
			c.restrictToNodes(word, l.listedBy[word], files)
		}
		g := l.group
		g.Text = strings.Fields(g.Text)[0] + " " + strings.Join(l.words, " ")
		parsed, _ := config.NewGroup(g.Name, g.Text, 0, c.Cluster.Nodes, nil) // each word has been validated
		g.Name = changeover.GroupName(g.Resources, groups)                    // not after a script that only a later file has
		g.Resources = parsed.Resources
		groups = append(groups, g)
	}
	return groups
}

// closestLine returns the line of other nodes that has the most in common with a node's group, or nil.
func closestLine(lines []*line, g config.Group, node string) *line {
	var closest *line
	most := 0
	for _, l := range lines {
		common := 0
		if l.group.Nodes[0] == g.Nodes[0] {
			common++
		}
		for _, word := range strings.Fields(g.Text)[1:] {
			if slices.ContainsFunc(l.words, func(known string) bool { return isSameResource(known, word) }) {
				common++
			}
		}
		if common > most && !slices.Contains(l.nodes, node) {
			closest = l
			most = common
		}
	}
	return closest
}

// isSameResource reports whether two words are the same virtual IP, or have the same other agent.
func isSameResource(a, b string) bool {
	x, _ := config.ParseWord(a)
	y, _ := config.ParseWord(b)
	return x.Name == y.Name
}

// addToLine adds the resources of a node's group to the line, each after its predecessor in that node's file.
func (c *converter) addToLine(l *line, g config.Group, f heartbeat.NodeFiles) {
	file := problem.Place{File: filepath.Join(f.Dir, "haresources")}
	l.nodes = append(l.nodes, f.Node)
	if g.Nodes[0] != l.group.Nodes[0] {
		c.Warn(file, fmt.Sprintf("in this file, group %s prefers %s, but in the output it prefers %s", g.Name, g.Nodes[0], l.group.Nodes[0]), "")
	}

	words := strings.Fields(g.Text)[1:]
	next := 0
	for _, word := range words {
		i := slices.Index(l.words, word)
		if i < 0 {
			i = slices.IndexFunc(l.words, func(known string) bool { return isSameResource(known, word) && !slices.Contains(words, known) })
		}
		if i < 0 {
			i = next
			l.words = slices.Insert(l.words, i, word)
		}
		if l.words[i] != word {
			c.reconcile(l, i, word, file)
		}
		if i < next {
			c.Warn(file, fmt.Sprintf("%s starts later in this file than in the output, which follows the order in the file of %s", word, l.nodes[0]), "")
		}
		l.listedBy[l.words[i]] = append(l.listedBy[l.words[i]], f.Node)
		next = max(next, i+1)
	}
}

// reconcile handles a word that has other arguments than the i-th word of the line.
func (c *converter) reconcile(l *line, i int, word string, file problem.Place) {
	known := l.words[i]
	r, _ := config.ParseWord(word)
	if _, isVirtualIP := r.ServiceAddress(); !isVirtualIP {
		c.Omit(file, fmt.Sprintf("%s has other arguments in another node's file, so all nodes get %s instead", word, known),
			"use arguments that are valid on all nodes")
		return
	}

	fields := strings.Split(known, "/")
	l.words[i] = strings.Join(fields[:min(len(fields), 2)], "/")
	l.listedBy[l.words[i]] = l.listedBy[known]
	c.Warn(file, fmt.Sprintf("%s differs from %s in the file of %s: the output has %s, and each node adds that address to its own interface in the subnet",
		word, known, l.nodes[0], l.words[i]), "")
}

// restrictToNodes keeps a resource from running on the nodes whose files do not list it. A script can be replaced on
// those nodes by one that does nothing, because resource.d is searched first.
func (c *converter) restrictToNodes(word string, listedBy []string, files []heartbeat.NodeFiles) {
	r, _ := config.ParseWord(word)
	found, _ := standard.New(standard.Options{}).Find(r.Agent) // a script need not be on this machine
	for _, f := range files {
		if slices.Contains(listedBy, f.Node) {
			continue
		}
		file := problem.Place{File: filepath.Join(f.Dir, "haresources")}
		what := fmt.Sprintf("%s is only in the haresources of %s", word, phrase.And(listedBy))
		if found.Kind == agents.Native || changeover.UsesAgent(&config.Cluster{Groups: f.Groups}, r.Agent) {
			c.Omit(file, fmt.Sprintf("%s, but Haven starts it on %s too", what, f.Node),
				"remove it from the line, or move it to a group of its own with nodes = […]")
			continue
		}

		script := phrase.Shell("/etc/ha.d/resource.d/" + r.Agent)
		comment := phrase.Shell("# Does nothing on " + f.Node + ".")
		c.Warn(file, fmt.Sprintf("%s: the plan gives %s a script of that name that does nothing", what, f.Node), "")
		c.Preparations = append(c.Preparations, changeover.Step{
			Description: fmt.Sprintf("Install a script %s that does nothing, because Heartbeat does not run that resource on this node. "+
				"If grep fails, a script of that name already exists: move it aside, and repeat this step.", r.Agent),
			Nodes: []string{f.Node},
			Commands: []string{
				fmt.Sprintf(`[ -e %s ] || printf '%%s\n' '#!/bin/sh' %s | install -D /dev/stdin %[1]s`, script, comment),
				fmt.Sprintf("grep -Fx %s %s", comment, script),
			},
		})
	}
}
