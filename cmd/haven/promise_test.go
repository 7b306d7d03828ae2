package main

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"haven/cluster"
	"haven/control"
)

// TestPromisedJSON: each name that docs/json.md promises to programs is there, with its type.
func TestPromisedJSON(t *testing.T) {
	text, err := os.ReadFile("../../docs/json.md")
	if err != nil {
		t.Fatal(err)
	}
	printed := map[string]any{"haven status": control.Report{}, "haven history, haven events": control.Record{},
		"haven check": cluster.CheckStatus{}, "haven link": control.Link{}, "Errors": control.Error{},
		"haven doctor": control.Examination{}, "haven what-if": cluster.OrderResult{}}
	for _, part := range strings.Split(string(text), "\n## ")[1:] {
		heading, rows, _ := strings.Cut(part, "\n")
		of, ok := printed[heading]
		if !ok {
			t.Errorf("no type is listed for section %q", heading)
			continue
		}
		delete(printed, heading)
		for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (\\w+) \\| ").FindAllStringSubmatch(rows, -1) {
			if got := typeOf(reflect.TypeOf(of), m[1]); got != m[2] {
				t.Errorf("%s: %s was promised as %s, and is %s", heading, m[1], m[2], got)
			}
		}
	}
	for heading := range printed {
		t.Errorf("docs/json.md has no part %q", heading)
	}
}

// typeOf is the type that a name such as groups[].state has in the JSON of a value.
func typeOf(of reflect.Type, path string) string {
	first, rest, deeper := strings.Cut(path, ".")
	name, list := strings.CutSuffix(first, "[]")
	for _, f := range reflect.VisibleFields(of) {
		if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag != name {
			continue
		}
		is := f.Type
		if list && is.Kind() == reflect.Slice {
			is = is.Elem()
		}
		switch {
		case deeper && is.Kind() == reflect.Struct:
			return typeOf(is, rest)
		case is.Kind() == reflect.String:
			return "text"
		case is.Kind() == reflect.Bool:
			return "boolean"
		case is.Kind() == reflect.Map:
			return "object"
		case is.ConvertibleTo(reflect.TypeFor[float64]()):
			return "number"
		}
		return is.String()
	}
	return "nowhere"
}
