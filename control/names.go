package control

import (
	"bytes"
	"encoding/json"
	"strings"

	"haven/cluster"
)

// Two JSON names of the API (docs/json.md) differ from the tags of their fields. The tags are
// part of the stored and wire formats, which daemons of other versions read.
//
// Replacing text is safe for the types in this file: a quote inside a JSON string is escaped,
// and no map in them has a key that a user chooses freely.
var (
	toAPI   = strings.NewReplacer(`"wall":`, `"timestamp":`, `"shot":`, `"fencing":`)
	fromAPI = strings.NewReplacer(`"timestamp":`, `"wall":`, `"fencing":`, `"shot":`)
)

func marshalAPI(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // the caller's encoder decides that
	err := e.Encode(v)
	return []byte(toAPI.Replace(b.String())), err
}

// unmarshalAPI also reads the answer of an older daemon, which uses the tags.
func unmarshalAPI(b []byte, v any) error {
	return json.Unmarshal([]byte(fromAPI.Replace(string(b))), v)
}

// These types have the same fields and no methods, so they are encoded by their tags.
type (
	taggedReport      Report
	taggedRecord      Record
	taggedExamination Examination
)

// MarshalJSON writes the names of docs/json.md.
func (r Report) MarshalJSON() ([]byte, error) { return marshalAPI(taggedReport(r)) }

// UnmarshalJSON reads what MarshalJSON wrote.
func (r *Report) UnmarshalJSON(b []byte) error { return unmarshalAPI(b, (*taggedReport)(r)) }

// MarshalJSON writes the names of docs/json.md.
func (r Record) MarshalJSON() ([]byte, error) { return marshalAPI(taggedRecord(r)) }

// UnmarshalJSON reads what MarshalJSON wrote.
func (r *Record) UnmarshalJSON(b []byte) error { return unmarshalAPI(b, (*taggedRecord)(r)) }

// MarshalJSON writes the names of docs/json.md.
func (e Examination) MarshalJSON() ([]byte, error) { return marshalAPI(taggedExamination(e)) }

// UnmarshalJSON reads what MarshalJSON wrote.
func (e *Examination) UnmarshalJSON(b []byte) error { return unmarshalAPI(b, (*taggedExamination)(e)) }

// Nodes is the list of nodes of a Report, for printing it alone.
type Nodes []cluster.NodeStatus

// MarshalJSON writes the names of docs/json.md.
func (n Nodes) MarshalJSON() ([]byte, error) { return marshalAPI([]cluster.NodeStatus(n)) }
