// Package remedy finds the commands in what the status says after "fix:". Nodes must be called n1, n2 and so on.
package remedy

import (
	"regexp"
	"slices"
	"strings"
)

// Command is a line that a remedy tells the operator to type on a node.
type Command struct{ Node, Line string }

// Kind is the line without the names of nodes and of groups such as g1.
func (c Command) Kind() string { return namePattern.ReplaceAllString(c.Line, "") }

var (
	// A command begins a clause, or follows a colon or "run". It ends with the clause.
	commandPattern = regexp.MustCompile(`(?:^|: |\brun |\bthen )((?:haven|systemctl|hostname) [^,(]*?)(?: on (?:it|n\d)\b| there\b| here\b|,|\(|$)`)
	namedPattern   = regexp.MustCompile(`\b[Oo]n (n\d)\b`)
	therePattern   = regexp.MustCompile(`\b[Oo]n (?:it|that node)\b|\bthere\b`)
	herePattern    = regexp.MustCompile(`\b[Oo]n this node\b|\bhere\b`)
	nodePattern    = regexp.MustCompile(`\bn\d\b`)
	namePattern    = regexp.MustCompile(` [ng]\d\S*`) // of a node or group
	clausePattern  = regexp.MustCompile(`; |\. |\)`)
	// These commands are read-only, or are for a machine that is off. The audit has powered all machines on.
	ignoredPattern = regexp.MustCompile(
		`^haven (?:status|link|history|doctor|check|configure diff|resource why|drbd status|node confirm-fenced|node forget)\b|^systemctl status\b`)
)

// Commands extracts the commands from a problem's fix, as an operator would who follows it literally. reporter
// is the node whose status has the problem. A node that one clause names also applies to the rest of its line.
func Commands(reporter, problem, fix string) (list []Command) {
	other := reporter
	names := nodePattern.FindAllString(fix+" "+problem, -1)
	if i := slices.IndexFunc(names, func(n string) bool { return n != reporter }); i >= 0 {
		other = names[i]
	}

	for step := range strings.SplitSeq(fix, "\n") {
		list = append(list, commandsOfStep(step, reporter, other)...)
	}
	return list
}

// commandsOfStep extracts the commands from one line of a fix. other is the node that "there" means.
func commandsOfStep(step, reporter, other string) (list []Command) {
	node := reporter
	for _, clause := range clausePattern.Split(step, -1) {
		if named := namedPattern.FindStringSubmatch(clause); named != nil {
			node = named[1]
		} else if therePattern.MatchString(clause) {
			node = other
		} else if herePattern.MatchString(clause) {
			node = reporter
		}
		for _, found := range commandPattern.FindAllStringSubmatch(clause, -1) {
			line := strings.TrimSpace(found[1])
			if line == "haven leave" {
				line += " --force" // the operator answers yes
			}
			if !ignoredPattern.MatchString(line) {
				list = append(list, Command{node, line})
			}
		}
	}
	return list
}
