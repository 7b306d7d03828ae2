package fencing

import (
	"bytes"
	"encoding/xml"
	"slices"
	"strings"

	"haven/internal/diag"
	"haven/internal/xmltext"
)

// agentMetadata describes a fence agent: the XML that its action metadata prints
// (FenceAgentAPI.md of ClusterLabs/fence-agents).
type agentMetadata struct {
	Name    string
	Params  []agentParam
	Actions []agentAction
}

// agentParam is one parameter of a fence agent.
type agentParam struct {
	Name       string
	Required   bool
	Deprecated bool   // the name is an older name of another parameter
	Obsoletes  string // the older name of this parameter
	Default    string
	Type       string   // such as typeBoolean
	Choices    []string // the only valid values, if any
}

// The types of parameters whose values have a syntax.
const (
	typeBoolean = "boolean"
	typeInteger = "integer"
	typeSecond  = "second"
)

// agentAction is something a fence agent can do.
type agentAction struct {
	Name     string
	OnTarget bool // the action has to run on the target itself
	// Automatic marks an "on" that every node needs when it joins: the agent cuts
	// a node off from its storage or network and leaves it running.
	Automatic bool
}

// parseMetadata reads the output of an agent's action metadata. Text before
// the first "<" is ignored.
func parseMetadata(text []byte) (*agentMetadata, error) {
	if i := bytes.IndexByte(text, '<'); i >= 0 {
		text = text[i:]
	}
	var doc struct {
		XMLName xml.Name `xml:"resource-agent"`
		Name    string   `xml:"name,attr"`
		Params  []struct {
			Name       string `xml:"name,attr"`
			Required   string `xml:"required,attr"`
			Deprecated string `xml:"deprecated,attr"`
			Obsoletes  string `xml:"obsoletes,attr"`
			Content    struct {
				Default string `xml:"default,attr"`
				Type    string `xml:"type,attr"`
				Options []struct {
					Value string `xml:"value,attr"`
				} `xml:"option"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name      string `xml:"name,attr"`
			OnTarget  string `xml:"on_target,attr"`
			Automatic string `xml:"automatic,attr"`
		} `xml:"actions>action"`
	}
	if err := xmltext.NewDecoder(text).Decode(&doc); err != nil {
		return nil, diag.Errorf("read metadata: %w", err)
	}
	m := &agentMetadata{Name: doc.Name}
	for _, p := range doc.Params {
		if p.Name == "" {
			continue
		}
		param := agentParam{
			Name: p.Name, Required: parseBool(p.Required), Deprecated: parseBool(p.Deprecated),
			Obsoletes: p.Obsoletes, Default: p.Content.Default, Type: p.Content.Type,
		}
		for _, option := range p.Content.Options {
			param.Choices = append(param.Choices, option.Value)
		}
		m.Params = append(m.Params, param)
	}
	for _, a := range doc.Actions {
		if a.Name != "" {
			m.Actions = append(m.Actions, agentAction{Name: a.Name, OnTarget: parseBool(a.OnTarget), Automatic: parseBool(a.Automatic)})
		}
	}
	if len(m.Actions) == 0 {
		return nil, diag.New("read metadata: no actions defined")
	}
	return m, nil
}

func parseBool(s string) bool {
	switch strings.ToLower(s) {
	case "1", "true", "yes", "on":
		return true
	}
	return false
}

// isFalse reports whether agents read a value as false. They ignore a value that is neither true nor false.
func isFalse(s string) bool {
	return slices.Contains([]string{"0", "false", "no", "off"}, strings.ToLower(s))
}

// param returns the named parameter. Agents treat "-" and "_" as equal in current names, but not in older ones. m may
// be nil.
func (m *agentMetadata) param(name string) (agentParam, bool) {
	if m == nil {
		return agentParam{}, false
	}
	i := slices.IndexFunc(m.Params, func(p agentParam) bool { return p.Name == name || !p.Deprecated && sameParamName(p.Name, name) })
	if i < 0 {
		return agentParam{}, false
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
		if i := slices.IndexFunc(m.Params, func(p agentParam) bool { return p.Obsoletes == name }); i >= 0 {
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
	return slices.ContainsFunc(m.Actions, func(a agentAction) bool { return a.Name == action })
}

// plug returns the parameter that names the target at the device: plug, which
// older agents call port. If ok is false, the device has one target only.
func (m *agentMetadata) plug() (p agentParam, ok bool) {
	p, ok = m.param("plug")
	if ok {
		return p, true
	}
	return m.param("port")
}

// isFabric reports whether the agent cuts a node off and leaves it running.
func (m *agentMetadata) isFabric() bool {
	return slices.ContainsFunc(m.Actions, func(a agentAction) bool { return a.Name == "on" && (a.OnTarget || a.Automatic) })
}
