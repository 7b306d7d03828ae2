package heartbeat

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"haven/agents"
	"haven/agents/standard"
	"haven/config"
	"haven/config/heartbeat"
	"haven/convert/changeover"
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
	var names config.Names
	registry := standard.New(standard.Options{}).Snapshot()
	for _, l := range lines {
		for _, word := range l.words {
			c.restrictToNodes(registry, word, l.listedBy[word], files)
		}
		g := l.group
		g.Text = strings.Fields(g.Text)[0] + " " + strings.Join(l.words, " ")
		parsed, _ := config.NewGroup(g.Name, g.Text, 0, c.Cluster.Nodes, nil) // each word has been validated
		g.Name = names.Take(changeover.GroupName(g.Resources))                // not after a script that only a later file has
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
		if slices.Contains(l.nodes, node) {
			continue
		}
		common := 0
		if l.group.Nodes[0] == g.Nodes[0] {
			common++
		}
		known := wordsByResource(l.words)
		for _, word := range strings.Fields(g.Text)[1:] {
			if known[resourceOf(word)] != "" {
				common++
			}
		}
		if common > most {
			closest = l
			most = common
		}
	}
	return closest
}

// resourceOf returns what two words share if they stand for the same resource: the virtual IP, or else the agent.
func resourceOf(word string) string {
	r, _ := config.ParseWord(word)
	return r.Name
}

// wordsByResource returns the first word for each result of resourceOf.
func wordsByResource(words []string) map[string]string {
	first := map[string]string{}
	for _, word := range slices.Backward(words) {
		first[resourceOf(word)] = word
	}
	return first
}

// without returns those of words that are not among others.
func without(words, others []string) []string {
	isOther := map[string]bool{}
	for _, word := range others {
		isOther[word] = true
	}
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool { return isOther[word] })
}

// position returns the position of a word in the line, or -1. If the files agree, the word is at the expected one.
func (l *line) position(word string, expected int) int {
	switch {
	case l.listedBy[word] == nil:
		return -1
	case expected < len(l.words) && l.words[expected] == word:
		return expected
	}
	return slices.Index(l.words, word)
}

// addToLine adds the resources of a node's group to the line, each after its predecessor in that node's file.
func (c *converter) addToLine(l *line, g config.Group, f heartbeat.NodeFiles) {
	file := problem.Place{File: filepath.Join(f.Dir, "haresources")}
	l.nodes = append(l.nodes, f.Node)
	if g.Nodes[0] != l.group.Nodes[0] {
		c.Warn(file, fmt.Sprintf("in this file, group %s prefers %s, but in the output it prefers %s", g.Name, g.Nodes[0], l.group.Nodes[0]), "")
	}

	words := strings.Fields(g.Text)[1:]
	unmatched := wordsByResource(without(l.words, words))
	next := 0
	for _, word := range words {
		i := l.position(word, next)
		if i < 0 {
			i = l.position(unmatched[resourceOf(word)], next)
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
func (c *converter) restrictToNodes(registry *agents.Registry, word string, listedBy []string, files []heartbeat.NodeFiles) {
	r, _ := config.ParseWord(word)
	for _, f := range files {
		if slices.Contains(listedBy, f.Node) {
			continue
		}
		file := problem.Place{File: filepath.Join(f.Dir, "haresources")}
		what := fmt.Sprintf("%s is only in the haresources of %s", word, phrase.And(listedBy))
		found, _ := registry.Find(r.Agent) // a script need not be on this machine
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
