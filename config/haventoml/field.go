package haventoml

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/internal/tomltext"
)

// field is a key whose value is one field, of type V, of a T. Make one with boolKey,
// numberKey and so on, and refine it with the methods that return a field.
type field[T, V any] struct {
	name  string
	at    func(*T) *V
	parse func(t table, key string, fallback V) V
	toml  func(V) string
	show  func(V) string // for diffs

	fallback               func(*T) V                    // nil: a missing key leaves the field unchanged
	invalid                func(V) (problem, fix string) // nil: every value is valid
	applies                func(*T) bool                 // nil: always
	compare                func(a, b V) []string         // nil: "name a → b"
	writeDefault, skipZero bool

	// These fields are used by describe.
	choices              []string
	zeroUnset, isCommand bool
}

func sprint[V any](v V) string { return fmt.Sprint(v) }

func quoted[V ~string](v V) string { return tomltext.Quote(string(v)) }

func quoteDuration(d time.Duration) string { return tomltext.Quote(config.FormatDuration(d)) }

func joinCommas(texts []string) string { return strings.Join(texts, ", ") }

func boolKey[T any](name string, at func(*T) *bool) field[T, bool] {
	return field[T, bool]{name: name, at: at, parse: table.boolean, toml: strconv.FormatBool, show: strconv.FormatBool, choices: booleans}
}

func numberKey[T any](name string, at func(*T) *int) field[T, int] {
	return field[T, int]{name: name, at: at, parse: table.number, toml: strconv.Itoa, show: strconv.Itoa}
}

// rangeKey is a number from lowest to highest.
func rangeKey[T any](name string, at func(*T) *int, lowest, highest int) field[T, int] {
	f := numberKey(name, at)
	f.invalid = func(n int) (problem, fix string) {
		if n >= lowest && n <= highest {
			return "", ""
		}
		return "is out of range", fmt.Sprintf("use a number from %d to %d", lowest, highest)
	}
	return f
}

// durationKey is a duration from lowest to highest. A file may set it to zero only after
// readBy(table.durationOrZero).
func durationKey[T any](name string, at func(*T) *time.Duration, lowest, highest time.Duration) field[T, time.Duration] {
	f := field[T, time.Duration]{name: name, at: at, parse: table.duration, toml: quoteDuration, show: config.FormatDuration}
	f.invalid = func(d time.Duration) (problem, fix string) {
		switch {
		case d >= lowest && d <= highest:
			return "", ""
		case highest >= config.MaxDuration:
			return "is out of range", "use " + quoteDuration(lowest) + " or more, up to one year"
		}
		return "is out of range", "use " + quoteDuration(lowest) + " to " + quoteDuration(highest)
	}
	return f
}

// textKey is a string. The example appears in error messages.
func textKey[T any](name string, at func(*T) *string, example string) field[T, string] {
	parse := func(t table, key, fallback string) string { return t.text(key, fallback, example) }
	return field[T, string]{name: name, at: at, parse: parse, toml: tomltext.Quote, show: sprint[string]}
}

// choiceKey is one of a few words.
func choiceKey[T any, V ~string](name string, at func(*T) *V, choices ...V) field[T, V] {
	f := field[T, V]{name: name, at: at, toml: quoted[V], show: sprint[V], choices: mapSlice(choices, sprint[V])}
	f.parse = func(t table, key string, fallback V) V { return choice(t, key, fallback, choices) }
	f.invalid = func(v V) (problem, fix string) {
		if slices.Contains(choices, v) {
			return "", ""
		}
		return "is not a valid choice", "use " + name + " = " + phrase.Or(mapSlice(choices, quoted[V]))
	}
	return f
}

// valueKey is a value with its own reader and writer.
func valueKey[T, V any](name string, at func(*T) *V, read func(t table, key string) V, toml func(V) string) field[T, V] {
	parse := func(t table, key string, _ V) V { return read(t, key) }
	return field[T, V]{name: name, at: at, parse: parse, toml: toml, show: toml}
}

// listKey is a list of strings.
func listKey[T any](name string, at func(*T) *[]string, read func(t table, key string) []string) field[T, []string] {
	f := valueKey(name, at, read, quoteList)
	f.show = joinCommas
	return f
}

// mapKey is a table of strings. A diff calls its entries noun, and hides their values.
func mapKey[T any](name string, at func(*T) *map[string]string, noun, example string) field[T, map[string]string] {
	read := func(t table, key string) map[string]string { return t.textTable(key, example) }
	return valueKey(name, at, read, quoteTable).comparedBy(func(a, b map[string]string) []string {
		return diffMap(noun, a, b, func(string) string { return "changed" })
	})
}

// addressKey is an IP address.
func addressKey[T any](name string, at func(*T) *netip.Addr) field[T, netip.Addr] {
	toml := func(a netip.Addr) string { return tomltext.Quote(a.String()) }
	return field[T, netip.Addr]{name: name, at: at, parse: table.address, toml: toml, show: netip.Addr.String}
}

// withDefault sets the default.
func (f field[T, V]) withDefault(value V) field[T, V] {
	return f.withDefaultFunc(func(*T) V { return value })
}

// withDefaultFunc sets a default that depends on keys read earlier.
func (f field[T, V]) withDefaultFunc(fallback func(*T) V) field[T, V] {
	f.fallback = fallback
	return f
}

// alwaysWritten writes the key even if it has its default.
func (f field[T, V]) alwaysWritten() field[T, V] {
	f.writeDefault = true
	return f
}

// omitZero omits the zero value as well as the default.
func (f field[T, V]) omitZero() field[T, V] {
	f.skipZero = true
	return f
}

// zeroIsUnset accepts the zero value even if it is out of range.
func (f field[T, V]) zeroIsUnset() field[T, V] {
	f.zeroUnset = true
	invalid := f.invalid
	f.invalid = func(value V) (problem, fix string) {
		if f.isZero(value) {
			return "", ""
		}
		problem, fix = invalid(value)
		return problem, fix + ", or omit it"
	}
	return f
}

// asCommand marks a list that is a program with its arguments.
func (f field[T, V]) asCommand() field[T, V] {
	f.isCommand = true
	return f
}

// when reads and checks the key only if it applies.
func (f field[T, V]) when(applies func(*T) bool) field[T, V] {
	f.applies = applies
	return f
}

func (f field[T, V]) readBy(parse func(t table, key string, fallback V) V) field[T, V] {
	f.parse = parse
	return f
}

// normalized converts the value after reading it.
func (f field[T, V]) normalized(normalize func(V) V) field[T, V] {
	return f.readBy(func(t table, key string, fallback V) V { return normalize(f.parse(t, key, fallback)) })
}

func (f field[T, V]) comparedBy(compare func(a, b V) []string) field[T, V] {
	f.compare = compare
	return f
}

func (f field[T, V]) key() string { return f.name }

func (f field[T, V]) read(t table, v *T) {
	if f.applies != nil && !f.applies(v) {
		return
	}
	value := f.at(v)
	if f.fallback != nil {
		*value = f.fallback(v)
	}
	if t.has(f.name) {
		*value = f.parse(t, f.name, *value)
	}
}

// defaultText returns the default as TOML.
func (f field[T, V]) defaultText(v *T) string {
	var value V
	if f.fallback != nil {
		value = f.fallback(v)
	}
	return f.toml(value)
}

func (f field[T, V]) isZero(value V) bool {
	var zero V
	return f.toml(value) == f.toml(zero)
}

func (f field[T, V]) write(v *T) string {
	value := f.toml(*f.at(v))
	omitAsDefault := !f.writeDefault && value == f.defaultText(v)
	omitAsZero := f.skipZero && f.isZero(*f.at(v))
	if omitAsDefault || omitAsZero {
		return ""
	}
	return value
}

func (f field[T, V]) check(v *T, owner string) (what, fix string) {
	if f.invalid == nil || f.applies != nil && !f.applies(v) {
		return "", ""
	}
	value := *f.at(v)
	problem, fix := f.invalid(value)
	if problem == "" {
		return "", ""
	}
	if f.fallback != nil {
		fix += "; the default is " + f.defaultText(v)
	}
	if owner != "" {
		problem = "of " + owner + " " + problem
	}
	return fmt.Sprintf("%s = %s %s", f.name, f.toml(value), problem), fix
}

func (f field[T, V]) diff(label string, a, b *T) []string {
	x, y := *f.at(a), *f.at(b)
	if f.compare != nil {
		return f.compare(x, y)
	}
	return diffValue(label, f.show(x), f.show(y))
}
