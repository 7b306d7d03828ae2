package ocf

import (
	"strings"

	"haven/agents"
	"haven/internal/diag"
	"haven/internal/ocfmetadata"
)

// Metadata is the parsed output of an agent's meta-data action.
type Metadata struct {
	ocfmetadata.Document
	// Extensions are the words of its <?haven …?>.
	Extensions []string
}

// maxName limits the name of a parameter, in bytes.
const maxName = 128

// parseMetadata parses the output of an agent's meta-data action, without its extensions.
func parseMetadata(text []byte) (*Metadata, error) {
	doc, err := ocfmetadata.Parse(text)
	if err != nil {
		return nil, err
	}
	for _, p := range doc.Params {
		if !validParam(p.Name) {
			return nil, diag.Errorf("read meta-data: %.40q is not a valid parameter name", p.Name)
		}
	}
	return &Metadata{Document: doc}, nil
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
