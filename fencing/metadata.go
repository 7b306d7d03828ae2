package fencing

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Metadata describes a fence agent: the XML that its action metadata prints
// (FenceAgentAPI.md of ClusterLabs/fence-agents).
type Metadata struct {
	Name    string
	Params  []Param
	Actions []Action
}

// Param is one parameter of a fence agent.
type Param struct {
	Name       string
	Required   bool
	Deprecated bool   // an older name of another one
	Obsoletes  string // the older name of this one
	Default    string
}

// Action is something a fence agent can do.
type Action struct {
	Name     string
	OnTarget bool // it has to run on the target itself
	// Automatic marks an "on" that every node needs when it joins: the agent cuts
	// a node off from its storage or network and leaves it running.
	Automatic bool
}

// parseMetadata reads the output of an agent's action metadata. Text before
// the first "<" is ignored.
func parseMetadata(text []byte) (*Metadata, error) {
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
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name      string `xml:"name,attr"`
			OnTarget  string `xml:"on_target,attr"`
			Automatic string `xml:"automatic,attr"`
		} `xml:"actions>action"`
	}
	if err := xml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("read metadata: %w", err)
	}
	m := &Metadata{Name: doc.Name}
	for _, p := range doc.Params {
		if p.Name != "" {
			m.Params = append(m.Params, Param{
				Name: p.Name, Required: parseBool(p.Required), Deprecated: parseBool(p.Deprecated),
				Obsoletes: p.Obsoletes, Default: p.Content.Default,
			})
		}
	}
	for _, a := range doc.Actions {
		if a.Name != "" {
			m.Actions = append(m.Actions, Action{Name: a.Name, OnTarget: parseBool(a.OnTarget), Automatic: parseBool(a.Automatic)})
		}
	}
	if len(m.Actions) == 0 {
		return nil, errors.New("read metadata: there is no action in it")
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

// Param returns the named parameter. Agents treat "-" and "_" in names as
// equal.
func (m *Metadata) Param(name string) (Param, bool) {
	i := slices.IndexFunc(m.Params, func(p Param) bool { return same(p.Name, name) })
	if i < 0 {
		return Param{}, false
	}
	return m.Params[i], true
}

func same(a, b string) bool {
	return strings.ReplaceAll(a, "-", "_") == strings.ReplaceAll(b, "-", "_")
}

// Can reports whether the agent has an action.
func (m *Metadata) Can(action string) bool {
	return slices.ContainsFunc(m.Actions, func(a Action) bool { return a.Name == action })
}

// plug is the parameter that names the target at the device: plug, which
// older agents call port. If ok is false, the device has one target only.
func (m *Metadata) plug() (p Param, ok bool) {
	p, ok = m.Param("plug")
	if ok {
		return p, true
	}
	return m.Param("port")
}

// isFabric reports whether the agent cuts a node off and leaves it running.
func (m *Metadata) isFabric() bool {
	return slices.ContainsFunc(m.Actions, func(a Action) bool { return a.Name == "on" && (a.OnTarget || a.Automatic) })
}

// monitorAction returns the action that tests the device: monitor, which
// needs no target, or status.
func (m *Metadata) monitorAction() string {
	if m.Can("monitor") {
		return "monitor"
	}
	return "status"
}
