package config

import "haven/problem"

// The codes of the problems of a configuration file.
var (
	Invalid = problem.Declare("config-invalid", problem.Kind{
		Meaning: "A configuration file has an error, so Haven refuses the file.",
		Advice: "Run `haven configure verify`, which shows the line and suggests a correction. See [the configuration " +
			"reference](configuration.md).",
	})
	Doubtful = problem.Declare("config-doubtful", problem.Kind{
		Meaning: "The configuration is valid, but a setting probably does not do what you intend.",
		Advice:  "Run `haven configure verify`, which shows the line and suggests a correction.",
	})
	// Consequence is shown when a file is verified or applied. haven doctor does not report it: there is nothing to fix.
	Consequence = problem.Declare("config-consequence", problem.Kind{
		Meaning: "This is a note that explains a consequence of a valid setting. Haven shows it when you verify or apply a " +
			"configuration.",
		Advice: "Nothing needs to be fixed. Check that the consequence is what you intend.",
	})
	// Unusable leaves the file valid for other nodes. But Haven must not take over from another cluster manager until
	// the problem is fixed.
	Unusable = problem.Declare("config-unusable", problem.Kind{
		Meaning:           "A node lacks a program, a user or a file that a health check or a hook needs.",
		Advice:            "Install what is missing on every node of the group.",
		EndangersFailover: true,
	})
)

// WordProblem is an error in a word of a line, without a place. The file's reader adds the place with At.
type WordProblem struct {
	Word     string // the word that is wrong; empty: the whole text
	Headline string
	Fix      string
}

// At returns the error as a problem at p.
func (m WordProblem) At(p problem.Place) problem.Problem {
	return problem.Problem{Place: p.On(m.Word), Headline: m.Headline, Fix: m.Fix}
}

// Locate finds a part of a configuration in its file, by a path such as "deadtime" or "groups",
// NAME, "line". It returns the nearest known place.
type Locate func(path ...string) problem.Place

// First returns the place of the first path that has a line number, or else that of the last.
func (at Locate) First(paths ...[]string) problem.Place {
	var p problem.Place
	for _, path := range paths {
		p = at(path...)
		if p.Line > 0 {
			break
		}
	}
	return p
}

// Nowhere is the Locate of a configuration without a file.
func Nowhere(...string) problem.Place { return problem.Place{} }
