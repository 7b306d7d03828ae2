package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"haven/cluster/api"
	"haven/cmd/haven/internal/drill"
	"haven/cmd/haven/internal/monitoring"
	"haven/cmd/haven/internal/setup"
	"haven/control"
	"haven/control/health"
)

// printed has the type that each command prints. For a list it is the type of the members.
var printed = map[string]any{
	"status":   control.Report{},
	"history":  control.Record{},
	"database": health.Database{},
	"check":    api.CheckStatus{},
	"link":     health.Link{},
	"doctor":   control.Diagnosis{},
	"what-if":  api.RequestResult{},
	"rehearse": control.Rehearsal{},
	"drill":    drill.Result{},
	"metrics":  monitoring.Sample{},
	"invite":   control.Invitation{},
	"join":     setup.JoinResult{},
	"leave":    setup.LeaveResult{},
	"error":    control.Error{},
}

// TestDocsOfJSON generates docs/reference/json.md. Its template lists the fields that are promised to programs, and
// each must exist. The first paragraph of a field's doc comment is its description for users, with the markup of the
// help texts. Further paragraphs are for developers.
func TestDocsOfJSON(t *testing.T) {
	generate(t, "json", template.FuncMap{"fields": fieldComments{}.table})
}

// fieldComments has the doc comments of the packages that have been read, by "PACKAGE.Type.Field".
type fieldComments map[string]string

// table describes fields of a command's output. names has their paths, such as groups[].state.
func (c fieldComments) table(command, names string) (string, error) {
	b, err := everyField(printed[command])
	if err != nil {
		return "", err
	}
	var tree any
	if err := json.Unmarshal(b, &tree); err != nil {
		return "", err
	}
	table := "| name | type | meaning |\n|---|---|---|"
	for name := range strings.FieldsSeq(names) {
		kind := typeOf(tree, name)
		if kind == "missing" {
			return "", fmt.Errorf("%s does not print %s", command, name)
		}
		meaning, err := c.describe(fieldAt(reflect.TypeOf(printed[command]), name))
		if err != nil {
			return "", err
		}
		table += fmt.Sprintf("\n| `%s` | %s | %s |", name, kind, cell(meaning))
	}
	return table, nil
}

// fieldAt returns the Go name of the field at a path of JSON names, and the struct that declares the field.
func fieldAt(t reflect.Type, path string) (declarer reflect.Type, field string) {
	for step := range strings.SplitSeq(path, ".") {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		fields := reflect.VisibleFields(t)
		f := fields[slices.IndexFunc(fields, func(f reflect.StructField) bool {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			return name == strings.TrimSuffix(step, "[]")
		})]
		declarer = t
		if embedded := f.Index[:len(f.Index)-1]; len(embedded) > 0 {
			declarer = t.FieldByIndex(embedded).Type
		}
		field, t = f.Name, f.Type
	}
	return declarer, field
}

// describe returns the first paragraph of a field's doc comment, without the field's name.
func (c fieldComments) describe(declarer reflect.Type, field string) (string, error) {
	key := declarer.PkgPath() + "." + declarer.Name() + "." + field
	if _, isRead := c[key]; !isRead {
		if err := c.read(declarer.PkgPath()); err != nil {
			return "", err
		}
	}
	paragraph, _, _ := strings.Cut(c[key], "\n\n")
	text, ok := strings.CutPrefix(strings.TrimSpace(paragraph), field+" ")
	if !ok {
		return "", fmt.Errorf("%s needs a doc comment that begins with its name", key)
	}
	return strings.TrimPrefix(text, "is "), nil
}

// read adds the comments of the fields of a package's structs.
func (c fieldComments) read(importPath string) error {
	module := strings.TrimSuffix(reflect.TypeFor[control.Report]().PkgPath(), "control")
	dir := strings.TrimPrefix(importPath, module)
	files, _ := filepath.Glob(filepath.Join("../..", dir, "*.go")) // the pattern is valid
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok {
				c.addFields(importPath+"."+spec.Name.Name, spec.Type)
			}
		}
	}
	return nil
}

func (c fieldComments) addFields(typeName string, definition ast.Expr) {
	structure, ok := definition.(*ast.StructType)
	if !ok {
		return
	}
	for _, field := range structure.Fields.List {
		for _, name := range field.Names {
			c[typeName+"."+name.Name] = field.Doc.Text()
		}
	}
}

// TestNoInternalNames: the private words of the core stay out of the JSON for programs.
func TestNoInternalNames(t *testing.T) {
	inner := regexp.MustCompile(`"\w*(wall|shot|hands|lineage)\w*":`)
	for _, of := range []any{control.Report{}, control.Record{}, control.Diagnosis{}, control.DirectorReport{},
		control.Applied{}, control.Configuration{}, api.RequestResult{}} {
		text, err := everyField(of)
		if err != nil {
			t.Fatal(err)
		}
		if word := inner.Find(text); word != nil {
			t.Errorf("%T has %s", of, word)
		}
	}
}

// everyField returns the JSON of a value of the same type in which no field is empty.
func everyField(of any) ([]byte, error) {
	v := reflect.New(reflect.TypeOf(of))
	fill(v.Elem())
	return json.Marshal(v.Interface())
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
