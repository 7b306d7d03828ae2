package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// model is one Promela file.
type model struct {
	name  string // of the file, without .pml
	path  string
	rules []rule
	steps []int // the numbers of the lines that are steps
}

// rule is a row of the table at the beginning of a model.
type rule struct {
	name     string
	property string // which must be violated without the rule
	function string // FILE:NAME, relative to cluster/internal
}

var (
	ruleRow  = regexp.MustCompile(`^\t(\w+),? *// (\w+) +(\S+\.go:\w+)$`)
	ruleUse  = regexp.MustCompile(`RULE\((\w+)\)`)
	stepLine = regexp.MustCompile(`^\s+(:: )?step\(`)
)

// readModels reads the models in a directory. It fails if one uses other rules than its table lists.
func readModels(dir string) ([]model, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.pml"))
	if err != nil {
		return nil, err
	}
	if len(paths) == 0 {
		return nil, fmt.Errorf("there are no models in %s: run this at the root of the module", dir)
	}
	var models []model
	for _, path := range paths {
		m, err := readModel(path)
		if err != nil {
			return nil, err
		}
		models = append(models, m)
	}
	return models, nil
}

func readModel(path string) (model, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return model{}, err
	}
	m := model{name: strings.TrimSuffix(filepath.Base(path), ".pml"), path: path}
	var listed, used []string
	for i, line := range strings.Split(string(text), "\n") {
		if row := ruleRow.FindStringSubmatch(line); row != nil {
			m.rules = append(m.rules, rule{name: row[1], property: row[2], function: row[3]})
			listed = append(listed, row[1])
		}
		for _, use := range ruleUse.FindAllStringSubmatch(line, -1) {
			used = append(used, use[1])
		}
		if stepLine.MatchString(line) {
			m.steps = append(m.steps, i+1)
		}
	}

	slices.Sort(listed)
	slices.Sort(used)
	used = slices.Compact(used)
	if !slices.Equal(listed, used) {
		return model{}, fmt.Errorf("%s lists the rules %v, but uses %v", path, listed, used)
	}
	if len(m.rules) == 0 || len(m.steps) == 0 {
		return model{}, fmt.Errorf("%s has no rules or no steps", path)
	}
	return m, nil
}
