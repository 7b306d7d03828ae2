package pinned

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// JSON pins the JSON encoding of the values' types. The map's keys name the samples, and must not change.
// A sample is the value with all its zero fields filled in. The current type must decode each sample into the
// same fields, and encode all of it again. The constants of the fields' types, such as states, must keep their values.
func JSON(t *testing.T, values map[string]any) {
	t.Helper()
	f := filler{visiting: map[reflect.Type]bool{}, named: map[reflect.Type]bool{}}
	var current []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := reflect.New(reflect.TypeOf(values[name])).Elem()
		v.Set(reflect.ValueOf(values[name]))
		f.fill(v, name)
		current = append(current, name+" "+string(marshal(t, v.Addr().Interface())))
	}

	samples := Samples(t, "json.txt", current)
	if isRelease() && len(missing(current, samples)) > 0 {
		t.Error("this release has fields without a sample: run make -C test pin, or set the next version in internal/version/VERSION")
	}

	var names []string
	for _, line := range samples {
		name, sample, _ := strings.Cut(line, " ")
		names = append(names, name)
		if values[name] == nil {
			t.Errorf("no type reads the sample %s; %s", name, Advice)
			continue
		}
		v := reflect.New(reflect.TypeOf(values[name]))
		if err := json.Unmarshal([]byte(sample), v.Interface()); err != nil {
			t.Errorf("the sample %s cannot be read: %v; %s", name, err, Advice)
			continue
		}
		lost := missing(Flatten(t, name, json.RawMessage(sample)), Flatten(t, name, v.Interface()))
		reportLost(t, "json.txt", lost)
		reportLost(t, "json.txt", swappedFields(v))
	}
	if added := missing(slices.Collect(maps.Keys(values)), names); len(added) > 0 {
		t.Errorf("%q have no sample: run make -C test pin", added)
	}
	pinConstants(t, f.named)
}

func marshal(t testing.TB, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Flatten returns a line for each value in the JSON of v, such as NAME.nodes[0].votes = 1.
func Flatten(t testing.TB, name string, v any) []string {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(marshal(t, v)))
	d.UseNumber()
	var tree any
	if err := d.Decode(&tree); err != nil {
		t.Fatal(err)
	}

	var lines []string
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case nil:
		case map[string]any:
			for _, key := range slices.Sorted(maps.Keys(v)) {
				walk(path+"."+key, v[key])
			}
		case []any:
			for i, element := range v {
				walk(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			lines = append(lines, path+" = "+string(marshal(t, v)))
		}
	}
	walk(name, tree)
	return lines
}

// filler gives each field a value that follows from its name in Go.
type filler struct {
	visiting map[reflect.Type]bool // the enclosing types, to stop at a recursive one
	named    map[reflect.Type]bool // the types that may have constants
}

// customSamples has a value for the types whose JSON does not come from their fields.
var customSamples = map[reflect.Type]any{
	reflect.TypeFor[time.Time]():       time.Date(2026, 12, 27, 10, 0, 0, 0, time.UTC),
	reflect.TypeFor[netip.Addr]():      netip.MustParseAddr("10.0.0.11"),
	reflect.TypeFor[netip.AddrPort]():  netip.MustParseAddrPort("10.0.0.11:80"),
	reflect.TypeFor[netip.Prefix]():    netip.MustParsePrefix("10.0.0.0/24"),
	reflect.TypeFor[json.RawMessage](): json.RawMessage("1"),
	reflect.TypeFor[[]byte]():          []byte("sixteen bytes or more"),
}

// fill gives a value to everything within v that has none. name is that of the field which holds v.
func (f filler) fill(v reflect.Value, name string) {
	if own, ok := customSamples[v.Type()]; ok {
		v.Set(reflect.ValueOf(own))
		return
	}
	alreadySet := v.Kind() != reflect.Struct && !v.IsZero()
	if alreadySet || f.visiting[v.Type()] {
		return
	}
	f.visiting[v.Type()] = true
	defer delete(f.visiting, v.Type())

	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if isEncoded(field) {
				f.fill(value, field.Name)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), name)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		f.fill(v.Index(0), name)
	case reflect.Array:
		f.fill(v.Index(0), name)
	case reflect.Map:
		key := reflect.New(v.Type().Key()).Elem()
		element := reflect.New(v.Type().Elem()).Elem()
		f.fill(key, "key")
		f.fill(element, name)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	default:
		if value := scalar(v.Type(), name); value.IsValid() {
			v.Set(value)
			f.named[v.Type()] = true
		}
	}
}

// isEncoded reports whether encoding/json encodes the field.
func isEncoded(f reflect.StructField) bool {
	if f.Tag.Get("json") == "-" {
		return false
	}
	embeddedStruct := f.Anonymous && f.Type.Kind() == reflect.Struct
	return f.IsExported() || embeddedStruct
}

// scalar returns the sample value for a field name. It is invalid unless the type is a string, number or boolean.
func scalar(t reflect.Type, name string) reflect.Value {
	switch v := reflect.Zero(t); {
	case t.Kind() == reflect.String:
		return reflect.ValueOf(name).Convert(t)
	case t.Kind() == reflect.Bool:
		return reflect.ValueOf(true).Convert(t)
	case v.CanInt(), v.CanUint(), v.CanFloat():
		return reflect.ValueOf(1 + crc32.ChecksumIEEE([]byte(name))%30000).Convert(t)
	}
	return reflect.Value{}
}

// swappedFields names the fields that have read the value of a sibling: the two have exchanged their names in JSON.
// A field that has only got a new name in Go is not among them.
func swappedFields(v reflect.Value) (found []string) {
	switch v.Kind() {
	case reflect.Pointer:
		return swappedFields(v.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			found = append(found, swappedFields(element)...)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !isEncoded(field) {
				continue
			}
			found = append(found, swappedFields(value)...)
			if own := scalar(field.Type, field.Name); !own.IsValid() || value.Equal(own) || value.IsZero() {
				continue
			}
			for sibling := range v.Type().Fields() {
				if value.Equal(scalar(field.Type, sibling.Name)) {
					found = append(found, fmt.Sprintf("%s.%s has the JSON name that %s had",
						v.Type(), field.Name, sibling.Name))
				}
			}
		}
	}
	return found
}
