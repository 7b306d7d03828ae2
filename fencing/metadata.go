package fencing

import (
	"slices"
	"strings"

	"haven/internal/ocfmetadata"
)

// agentMetadata describes a fence agent: the XML that its action metadata prints.
type agentMetadata ocfmetadata.Document

// The types of parameters whose values have a syntax.
const (
	typeBoolean = "boolean"
	typeInteger = "integer"
	typeSecond  = "second"
)

// parseMetadata reads the output of an agent's action metadata. It skips a parameter without a name.
func parseMetadata(text []byte) (*agentMetadata, error) {
	doc, err := ocfmetadata.Parse(text)
	if err != nil {
		return nil, err
	}
	doc.Params = slices.DeleteFunc(doc.Params, func(p ocfmetadata.Param) bool { return p.Name == "" })
	return new(agentMetadata(doc)), nil
}

// isFalse reports whether agents read a value as false. They ignore a value that is neither true nor false.
func isFalse(s string) bool {
	return slices.Contains([]string{"0", "false", "no", "off"}, strings.ToLower(s))
}

// param returns the named parameter. Agents treat "-" and "_" as equal in current names, but not in older ones. m may
// be nil.
func (m *agentMetadata) param(name string) (ocfmetadata.Param, bool) {
	if m == nil {
		return ocfmetadata.Param{}, false
	}
	i := slices.IndexFunc(m.Params, func(p ocfmetadata.Param) bool { return p.Name == name || !p.Deprecated && sameParamName(p.Name, name) })
	if i < 0 {
		return ocfmetadata.Param{}, false
	}
	return m.Params[i], true
}

// hasParam reports whether the agent has a parameter. m may be nil.
func (m *agentMetadata) hasParam(name string) bool {
	_, ok := m.param(name)
	return ok
}

// currentName returns the one name for all names and spellings of a parameter: ip for ipaddr. m may be nil.
func (m *agentMetadata) currentName(name string) string {
	if m != nil {
		if i := slices.IndexFunc(m.Params, func(p ocfmetadata.Param) bool { return p.Obsoletes == name }); i >= 0 {
			name = m.Params[i].Name
		}
	}
	return strings.ReplaceAll(name, "-", "_")
}

func sameParamName(a, b string) bool {
	return strings.ReplaceAll(a, "-", "_") == strings.ReplaceAll(b, "-", "_")
}

// hasAction reports whether the agent has an action.
func (m *agentMetadata) hasAction(action string) bool {
	return slices.ContainsFunc(m.Actions, func(a ocfmetadata.Action) bool { return a.Name == action })
}

// plug returns the parameter that names the target at the device: plug, which
// older agents call port. If ok is false, the device has one target only.
func (m *agentMetadata) plug() (p ocfmetadata.Param, ok bool) {
	p, ok = m.param("plug")
	if ok {
		return p, true
	}
	return m.param("port")
}

// isFabric reports whether the agent cuts a node off and leaves it running.
func (m *agentMetadata) isFabric() bool {
	return slices.ContainsFunc(m.Actions, func(a ocfmetadata.Action) bool { return a.Name == "on" && (a.OnTarget || a.Automatic) })
}
