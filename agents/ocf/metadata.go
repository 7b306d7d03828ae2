package ocf

import (
	"bytes"
	"encoding/xml"
	"math"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/xmltext"
)

// Metadata is the parsed output of an agent's meta-data action (ra-api.rng of
// ClusterLabs/OCF-spec, versions 1.0 and 1.1).
type Metadata struct {
	Name    string
	Summary string // one line
	Params  []Param
	Actions []Action
	// Extensions are the words of its <?haven …?>.
	Extensions []string
}

// Param is one parameter of an agent.
type Param struct {
	Name       string
	Summary    string // one line
	Default    string
	Required   bool
	Deprecated bool
	ReplacedBy []string // the newer names of a deprecated one
}

// Action is an action that an agent supports, with its suggested times. Zero means no suggestion.
type Action struct {
	Name     string
	Timeout  time.Duration
	Interval time.Duration
	Depth    int // of a monitor: 0 is the basic check, 10 and 20 are deeper
}

// Limits on meta-data. All known agents stay far below them.
const (
	maxMetadata = 256 << 10      // bytes
	maxParams   = 1000           // parameters or actions
	maxName     = 128            // bytes of a parameter's name
	maxHint     = 24 * time.Hour // longer hints are ignored
)

// parseMetadata parses the output of an agent's meta-data action. Text before the first "<"
// is ignored.
func parseMetadata(text []byte) (*Metadata, error) {
	if i := bytes.IndexByte(text, '<'); i >= 0 {
		text = text[i:]
	}
	if len(text) > maxMetadata {
		return nil, diag.Errorf("read meta-data: %d bytes exceed the limit of %d", len(text), maxMetadata)
	}

	var doc struct {
		XMLName xml.Name `xml:"resource-agent"`
		Name    string   `xml:"name,attr"`
		Summary []string `xml:"shortdesc"`
		Params  []struct {
			Name       string   `xml:"name,attr"`
			Required   string   `xml:"required,attr"`
			Summary    []string `xml:"shortdesc"`
			Deprecated *struct {
				ReplacedBy []struct {
					Name string `xml:"name,attr"`
				} `xml:"replaced-with"`
			} `xml:"deprecated"`
			Content struct {
				Default string `xml:"default,attr"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name     string `xml:"name,attr"`
			Timeout  string `xml:"timeout,attr"`
			Interval string `xml:"interval,attr"`
			Depth    string `xml:"depth,attr"`
		} `xml:"actions>action"`
	}
	if err := xmltext.NewDecoder(text).Decode(&doc); err != nil {
		return nil, diag.Errorf("read meta-data: %w", err)
	}
	if len(doc.Params) > maxParams || len(doc.Actions) > maxParams {
		return nil, diag.Errorf("read meta-data: %d parameters and %d actions exceed the limit of %d",
			len(doc.Params), len(doc.Actions), maxParams)
	}

	m := &Metadata{Name: doc.Name, Summary: oneLine(doc.Summary)}
	for _, p := range doc.Params {
		if !validParam(p.Name) {
			return nil, diag.Errorf("read meta-data: %.40q is not a valid parameter name", p.Name)
		}
		param := Param{
			Name:       p.Name,
			Summary:    oneLine(p.Summary),
			Default:    p.Content.Default,
			Required:   parseBool(p.Required),
			Deprecated: p.Deprecated != nil,
		}
		if p.Deprecated != nil {
			for _, r := range p.Deprecated.ReplacedBy {
				param.ReplacedBy = append(param.ReplacedBy, r.Name)
			}
		}
		m.Params = append(m.Params, param)
	}
	for _, a := range doc.Actions {
		action := Action{Name: a.Name, Timeout: parseHint(a.Timeout), Interval: parseHint(a.Interval)}
		action.Depth, _ = strconv.Atoi(a.Depth) // anything but a number means depth 0
		if a.Name != "" {
			m.Actions = append(m.Actions, action)
		}
	}
	if len(m.Actions) == 0 {
		return nil, diag.New("read meta-data: no actions defined")
	}
	return m, nil
}

// oneLine returns the first of a description's translations as one line.
func oneLine(texts []string) string {
	if len(texts) == 0 {
		return ""
	}
	return strings.Join(strings.Fields(texts[0]), " ")
}

// validParam reports whether an environment variable can carry the name.
func validParam(name string) bool {
	return name != "" && len(name) <= maxName && isAlphanumericOr(name, "_.-")
}

// isAlphanumericOr reports whether s has only ASCII letters, digits and the characters in extra.
func isAlphanumericOr(s, extra string) bool {
	for _, r := range s {
		if !isAlphanumeric(r) && !strings.ContainsRune(extra, r) {
			return false
		}
	}
	return true
}

func isAlphanumeric(r rune) bool {
	isLower := r >= 'a' && r <= 'z'
	isUpper := r >= 'A' && r <= 'Z'
	isDigit := r >= '0' && r <= '9'
	return isLower || isUpper || isDigit
}

func parseBool(s string) bool {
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
	if n <= 0 || n > float64(maxHint)/float64(unit) {
		return 0
	}
	return time.Duration(n * float64(unit))
}

// hints returns the longest suggested timeouts and the interval of the depth 0 monitor. Zero
// means no suggestion.
func (m *Metadata) hints() agents.Timing {
	var t agents.Timing
	for _, a := range m.Actions {
		switch {
		case a.Name == "start":
			t.Start = max(t.Start, a.Timeout)
		case a.Name == "stop":
			t.Stop = max(t.Stop, a.Timeout)
		case a.Name == "monitor" && a.Depth == 0:
			t.Monitor = max(t.Monitor, a.Timeout)
			if t.Interval == 0 {
				t.Interval = a.Interval // with one monitor per role, the first is the general one
			}
		}
	}
	return t
}
