package haventoml

import (
	"slices"
	"strings"

	"haven/config"
	"haven/problem"
)

// section lists the keys of one TOML table, whose values are stored in a T. Keys are read
// and written in this order, so a default may depend on the rows above it. The sections
// are in keys.go.
type section[T any] []row[T]

// row describes one key. It is a field or a custom.
type row[T any] interface {
	key() string
	// read stores the file's value or the default.
	read(t table, v *T)
	// write returns the value as TOML, or "" to omit the key.
	write(v *T) string
	// check validates the value, whichever file format is the source; what is "" if the value is valid. owner names v
	// in the message and may be empty.
	check(v *T, owner string) (what, fix string)
	// diff describes the changes from a to b, calling the key label.
	diff(label string, a, b *T) []string
	// describe returns the type and the value.
	describe(v *T) Schema
}

func (s section[T]) names() []string {
	return mapSlice(s, row[T].key)
}

// read reads all keys into v, and reports keys that are neither in s nor among others.
func (s section[T]) read(t table, v *T, others ...string) {
	t.allowKeys(append(s.names(), others...)...)
	s.fill(t, v)
}

// fill is read without the check for unknown keys.
func (s section[T]) fill(t table, v *T) {
	for _, r := range s {
		r.read(t, v)
	}
}

func (s section[T]) write(v *T) settings {
	var all settings
	for _, r := range s {
		if value := r.write(v); value != "" {
			all = append(all, setting{r.key(), value})
		}
	}
	return all
}

// check validates each value on its own. at locates a key of this section.
func (s section[T]) check(v *T, owner string, at config.Locate) problem.List {
	var errs problem.List
	for _, r := range s {
		if what, fix := r.check(v, owner); what != "" {
			errs = append(errs, problem.Problem{Place: at(r.key()), Headline: what, Fix: fix})
		}
	}
	return errs
}

// diff describes the changes from a to b. suffix follows each key's name.
func (s section[T]) diff(a, b *T, suffix string) []string {
	var changes []string
	for _, r := range s {
		changes = append(changes, r.diff(r.key()+suffix, a, b)...)
	}
	return changes
}

// custom is a key that does not map to one plain field. A function is nil if the step does not apply, or if the step is
// done together with another key.
type custom[T any] struct {
	name    string
	kind    Kind
	parse   func(table, *T)
	format  func(*T) string
	compare func(a, b *T) []string
}

func (c custom[T]) key() string { return c.name }

func (c custom[T]) read(t table, v *T) {
	if c.parse != nil {
		c.parse(t, v)
	}
}

func (c custom[T]) write(v *T) string {
	if c.format == nil {
		return ""
	}
	return c.format(v)
}

func (c custom[T]) check(*T, string) (what, fix string) { return "", "" }

func (c custom[T]) diff(_ string, a, b *T) []string {
	if c.compare == nil {
		return nil
	}
	return c.compare(a, b)
}

// setting is a key with its value as TOML.
type setting struct{ key, value string }

func (s setting) String() string { return s.key + " = " + s.value }

type settings []setting

func (s settings) join(separator string) string {
	return strings.Join(mapSlice(s, setting.String), separator)
}

// inline returns the settings as an inline table, or "" if there are none.
func (s settings) inline() string {
	if len(s) == 0 {
		return ""
	}
	return "{ " + s.join(", ") + " }"
}

// short is inline, but returns only the value if there is a single setting.
func (s settings) short() string {
	if len(s) == 1 {
		return s[0].value
	}
	return s.inline()
}

// without removes a key.
func (s settings) without(key string) settings {
	return slices.DeleteFunc(s, func(one setting) bool { return one.key == key })
}

// value returns the value of a key, or "" if it is not set.
func (s settings) value(key string) string {
	if i := slices.IndexFunc(s, func(one setting) bool { return one.key == key }); i >= 0 {
		return s[i].value
	}
	return ""
}

// mapSlice maps a list. An empty list gives nil.
func mapSlice[A, B any](list []A, f func(A) B) []B {
	var all []B
	for _, a := range list {
		all = append(all, f(a))
	}
	return all
}
