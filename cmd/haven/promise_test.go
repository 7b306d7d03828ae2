package main

import (
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"haven/cluster/api"
	"haven/cmd/haven/internal/drill"
	"haven/cmd/haven/internal/monitoring"
	"haven/cmd/haven/internal/setup"
	"haven/control"
	"haven/control/health"
)

// TestPromisedJSON: each name that docs/reference/json.md promises to programs is there, with its type.
func TestPromisedJSON(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/json.md")
	if err != nil {
		t.Fatal(err)
	}
	printed := map[string]any{"haven status": control.Report{}, "haven history": control.Record{},
		"haven database": health.Database{}, "haven check": api.CheckStatus{}, "haven link": health.Link{}, "Errors": control.Error{},
		"haven doctor": control.Diagnosis{}, "haven what-if": api.RequestResult{},
		"haven metrics": monitoring.Sample{}, "haven drill": drill.Result{}, "haven init, haven invite": control.Invitation{},
		"haven rehearse": control.Rehearsal{}, "haven join": setup.JoinResult{}, "haven leave": setup.LeaveResult{}}
	for _, part := range strings.Split(string(text), "\n## ")[1:] {
		heading, rows, _ := strings.Cut(part, "\n")
		of, ok := printed[heading]
		if !ok {
			t.Errorf("no type is listed for section %q", heading)
			continue
		}
		delete(printed, heading)
		var tree any
		if err := json.Unmarshal(everyField(t, of), &tree); err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\| (\\w+) \\| ").FindAllStringSubmatch(rows, -1) {
			if got := typeOf(tree, m[1]); got != m[2] {
				t.Errorf("%s: %s was promised as %s, and is %s", heading, m[1], m[2], got)
			}
		}
	}
	for heading := range printed {
		t.Errorf("docs/reference/json.md has no part %q", heading)
	}
}

// TestNoInternalNames: the private words of the core stay out of the JSON for programs.
func TestNoInternalNames(t *testing.T) {
	inner := regexp.MustCompile(`"\w*(wall|shot|hands|lineage)\w*":`)
	for _, of := range []any{control.Report{}, control.Record{}, control.Diagnosis{}, control.DirectorReport{},
		control.Applied{}, control.Configuration{}, api.RequestResult{}} {
		if word := inner.Find(everyField(t, of)); word != nil {
			t.Errorf("%T has %s", of, word)
		}
	}
}

// everyField returns the JSON of a value of the same type in which no field is empty.
func everyField(t *testing.T, of any) []byte {
	t.Helper()
	v := reflect.New(reflect.TypeOf(of))
	fill(v.Elem())
	b, err := json.Marshal(v.Interface())
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func fill(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.CanSet():
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case kind == reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// typeOf is the type that a name such as groups[].state has in decoded JSON.
func typeOf(v any, path string) string {
	for step := range strings.SplitSeq(path, ".") {
		name, each := strings.CutSuffix(step, "[]")
		object, _ := v.(map[string]any)
		v = object[name]
		if list, ok := v.([]any); ok != each {
			return "missing"
		} else if ok {
			v = list[0]
		}
	}
	switch v.(type) {
	case string:
		return "text"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case map[string]any:
		return "object"
	}
	return "missing"
}
