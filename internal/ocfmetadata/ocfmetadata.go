// Package ocfmetadata parses the XML in which resource agents and fence agents describe themselves. The format is
// ra-api.rng of ClusterLabs/OCF-spec, versions 1.0 and 1.1, with the additions in FenceAgentAPI.md of
// ClusterLabs/fence-agents.
package ocfmetadata

import (
	"bytes"
	"encoding/xml"
	"math"
	"strconv"
	"strings"
	"time"

	"haven/internal/diag"
	"haven/internal/xmltext"
)

// Limits on a document. All known agents stay far below them.
const (
	maxSize    = 256 << 10 // bytes
	maxEntries = 1000      // parameters or actions
	// MaxHint is the longest time that an action may suggest. A longer one is ignored.
	MaxHint = 24 * time.Hour
)

// Document is an agent's description of itself.
type Document struct {
	Name    string
	Summary string // one line
	Params  []Param
	Actions []Action // at least one
}

// Param is one parameter of an agent.
type Param struct {
	Name       string // as written, so it may be empty
	Summary    string // one line
	Default    string
	Type       string   // such as "boolean"
	Choices    []string // the only valid values, if any
	Required   bool
	Deprecated bool
	// OCF 1.1 relates the names of a parameter with ReplacedBy, and fence agents do so with Obsoletes.
	ReplacedBy []string // the newer names of a deprecated parameter
	Obsoletes  string   // the older name of this parameter
}

// Action is an action that an agent supports, with its suggested times. Zero means no suggestion.
type Action struct {
	Name     string
	Timeout  time.Duration
	Interval time.Duration
	Depth    int  // of a monitor: 0 is the basic check, 10 and 20 are deeper
	OnTarget bool // a fence agent's action has to run on the target itself
	// Automatic marks a fence agent's "on" that every node needs when it joins: the agent cuts a node off from its
	// storage or network, and leaves it running.
	Automatic bool
}

type xmlDocument struct {
	XMLName xml.Name    `xml:"resource-agent"`
	Name    string      `xml:"name,attr"`
	Summary []string    `xml:"shortdesc"`
	Params  []xmlParam  `xml:"parameters>parameter"`
	Actions []xmlAction `xml:"actions>action"`
}

type xmlParam struct {
	Name        string   `xml:"name,attr"`
	Required    string   `xml:"required,attr"`
	Deprecated  string   `xml:"deprecated,attr"`
	Obsoletes   string   `xml:"obsoletes,attr"`
	Summary     []string `xml:"shortdesc"`
	Deprecation *struct {
		ReplacedBy []struct {
			Name string `xml:"name,attr"`
		} `xml:"replaced-with"`
	} `xml:"deprecated"`
	Content struct {
		Default string `xml:"default,attr"`
		Type    string `xml:"type,attr"`
		Options []struct {
			Value string `xml:"value,attr"`
		} `xml:"option"`
	} `xml:"content"`
}

type xmlAction struct {
	Name      string `xml:"name,attr"`
	Timeout   string `xml:"timeout,attr"`
	Interval  string `xml:"interval,attr"`
	Depth     string `xml:"depth,attr"`
	OnTarget  string `xml:"on_target,attr"`
	Automatic string `xml:"automatic,attr"`
}

// Parse parses what an agent has printed. Text before the first "<" is ignored. It returns an error if the XML is
// malformed, has no action, or exceeds 256 KiB, 1,000 parameters or 1,000 actions.
func Parse(text []byte) (Document, error) {
	if i := bytes.IndexByte(text, '<'); i >= 0 {
		text = text[i:]
	}
	if len(text) > maxSize {
		return Document{}, diag.Errorf("read meta-data: %d bytes exceed the limit of %d", len(text), maxSize)
	}
	var raw xmlDocument
	if err := xmltext.NewDecoder(text).Decode(&raw); err != nil {
		return Document{}, diag.Errorf("read meta-data: %w", err)
	}
	if len(raw.Params) > maxEntries || len(raw.Actions) > maxEntries {
		return Document{}, diag.Errorf("read meta-data: %d parameters and %d actions exceed the limit of %d",
			len(raw.Params), len(raw.Actions), maxEntries)
	}

	doc := Document{Name: raw.Name, Summary: oneLine(raw.Summary)}
	for _, p := range raw.Params {
		doc.Params = append(doc.Params, p.param())
	}
	for _, a := range raw.Actions {
		if a.Name != "" {
			doc.Actions = append(doc.Actions, a.action())
		}
	}
	if len(doc.Actions) == 0 {
		return Document{}, diag.New("read meta-data: no actions defined")
	}
	return doc, nil
}

func (p xmlParam) param() Param {
	param := Param{
		Name:       p.Name,
		Summary:    oneLine(p.Summary),
		Default:    p.Content.Default,
		Type:       p.Content.Type,
		Required:   IsTrue(p.Required),
		Deprecated: IsTrue(p.Deprecated) || p.Deprecation != nil,
		Obsoletes:  p.Obsoletes,
	}
	for _, option := range p.Content.Options {
		param.Choices = append(param.Choices, option.Value)
	}
	if p.Deprecation != nil {
		for _, newer := range p.Deprecation.ReplacedBy {
			param.ReplacedBy = append(param.ReplacedBy, newer.Name)
		}
	}
	return param
}

func (a xmlAction) action() Action {
	depth, _ := strconv.Atoi(a.Depth) // anything but a number means depth 0
	return Action{
		Name:      a.Name,
		Timeout:   parseHint(a.Timeout),
		Interval:  parseHint(a.Interval),
		Depth:     depth,
		OnTarget:  IsTrue(a.OnTarget),
		Automatic: IsTrue(a.Automatic),
	}
}

// oneLine returns the first of a description's translations as one line.
func oneLine(texts []string) string {
	if len(texts) == 0 {
		return ""
	}
	return strings.Join(strings.Fields(texts[0]), " ")
}

// IsTrue reports whether agents read a value as true.
func IsTrue(s string) bool {
	switch strings.ToLower(s) {
	case "1", "true", "yes", "on":
		return true
	}
	return false
}

// hintUnits are the units of the times in meta-data.
var hintUnits = map[string]time.Duration{
	"us": time.Microsecond, "usec": time.Microsecond,
	"ms": time.Millisecond, "msec": time.Millisecond,
	"": time.Second, "s": time.Second, "sec": time.Second,
	"m": time.Minute, "min": time.Minute,
	"h": time.Hour, "hr": time.Hour,
	"d": 24 * time.Hour,
}

// parseHint parses seconds, or a number with a unit. It returns 0 for invalid input.
func parseHint(s string) time.Duration {
	s = strings.TrimSpace(s)
	number := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyz")
	unit, ok := hintUnits[s[len(number):]]
	if !ok {
		return 0
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || math.IsNaN(n) {
		return 0
	}
	if n <= 0 || n > float64(MaxHint)/float64(unit) {
		return 0
	}
	return time.Duration(n * float64(unit))
}
