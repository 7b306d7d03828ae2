package agents

import (
	"maps"
	"slices"
	"strings"

	"haven/config"
)

// Param describes one parameter.
type Param struct {
	Name     string
	Default  string // a value, or words if it depends on something else; empty: none
	Required bool
	Doc      string
}

// Params declares the parameters of an agent. Those that a group's line can give as arguments come first, in their order.
type Params []Param

// Names returns the names for a message, separated by commas.
func (params Params) Names() string {
	names := make([]string, len(params))
	for i, p := range params {
		names[i] = p.Name
	}
	return strings.Join(names, ", ")
}

// Unknown returns the alphabetically first name in given that is not declared, so that all nodes report the same.
func (params Params) Unknown(given map[string]string) (name string, found bool) {
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !slices.ContainsFunc(params, func(p Param) bool { return p.Name == name }) {
			return name, true
		}
	}
	return "", false
}

// Given returns the values that a definition gives: by name, or else as the argument at the parameter's position. The
// caller rejects surplus arguments and unknown names.
func (params Params) Given(r config.Resource) map[string]string {
	values := map[string]string{}
	for i, p := range params[:min(len(params), len(r.Args))] {
		values[p.Name] = r.Args[i]
	}
	maps.Copy(values, r.Params)
	return values
}

// Bind is Given with the declared default for each other parameter.
func (params Params) Bind(r config.Resource) map[string]string {
	values := params.Given(r)
	for _, p := range params {
		if _, isGiven := values[p.Name]; !isGiven {
			values[p.Name] = p.Default
		}
	}
	return values
}
