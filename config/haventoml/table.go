package haventoml

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/internal/tomltext"
	"haven/problem"
)

// reader collects problems while a decoded document is read.
type reader struct {
	doc      *document
	errs     problem.List
	warnings problem.List
	// skip holds the paths of keys already reported as a whole.
	skip map[string]bool
	// suppressed holds messages of Validate to drop, because they only follow from an error already reported.
	suppressed map[string]bool
}

func (r *reader) fail(p problem.Place, what, fix string) {
	r.errs = append(r.errs, problem.Problem{Place: p, Headline: what, Fix: fix})
}

func (r *reader) warn(p problem.Place, what, fix string) {
	r.warnings = append(r.warnings, problem.Problem{Place: p, Headline: what, Fix: fix})
}

// table is a decoded TOML table with its path.
type table struct {
	*reader
	path   []string
	values map[string]any
}

func (t table) at(keys ...string) problem.Place { return t.doc.at(slices.Concat(t.path, keys)...) }

func (t table) keyAt(key string) problem.Place {
	return t.doc.keyAt(slices.Concat(t.path, []string{key})...)
}

// name returns a key's full name, such as resources.db.monitor.
func (t table) name(key string) string {
	return strings.Join(slices.Concat(t.path, []string{key}), ".")
}

// keys returns the table's keys in file order.
func (t table) keys() []string {
	order := make(map[string]int, len(t.values))
	keys := make([]string, 0, len(t.values))
	for k := range t.values {
		path := joinPath(slices.Concat(t.path, []string{k}))
		if t.skip[path] {
			continue
		}
		keys = append(keys, k)
		position, isKnown := t.doc.order[path]
		if !isKnown {
			position = math.MaxInt
		}
		order[k] = position
	}
	slices.SortFunc(keys, func(a, b string) int {
		if order[a] != order[b] {
			return order[a] - order[b]
		}
		return strings.Compare(a, b)
	})
	return keys
}

// allowKeys reports every key that is not in known.
func (t table) allowKeys(known ...string) {
	for _, k := range t.keys() {
		if len(t.errs) > config.MaxProblems { // no more would be shown, and suggestions are slow
			return
		}
		if slices.Contains(known, k) {
			continue
		}
		fix := "use one of these keys: " + strings.Join(known, ", ")
		if where := t.suggestPlace(k); where != "" {
			t.fail(t.keyAt(k), t.unknownKeyMessage(k), where)
			continue
		}
		if suggestion := config.Nearest(k, known); suggestion != "" {
			fix = fmt.Sprintf("did you mean %q? %s", suggestion, fix)
		}
		t.fail(t.keyAt(k), t.unknownKeyMessage(k), fix)
	}
}

func (t table) unknownKeyMessage(key string) string {
	what := fmt.Sprintf("unknown key %q", key)
	if len(t.path) > 0 {
		what += " in " + strings.Join(t.path, ".")
	}
	return what
}

func (t table) has(key string) bool {
	_, ok := t.values[key]
	return ok && !t.skip[joinPath(slices.Concat(t.path, []string{key}))]
}

// failType reports a value of the wrong type.
func (t table) failType(key string, v any, want, fix string) {
	t.fail(t.at(key), fmt.Sprintf("%s is %s, not %s", t.name(key), describeValue(v), want), fix)
}

// text returns a key's value, or fallback if it is missing or invalid. So do the readers of the other types.
func (t table) text(key, fallback, example string) string {
	if !t.has(key) {
		return fallback
	}
	v, ok := t.values[key].(string)
	if !ok {
		t.failType(key, t.values[key], "a string", fmt.Sprintf("use %s = %q", key, example))
		return fallback
	}
	return v
}

func (t table) number(key string, fallback int) int {
	if !t.has(key) {
		return fallback
	}
	v, ok := t.values[key].(int64)
	if !ok {
		t.failType(key, t.values[key], "an integer", fmt.Sprintf("use %s = %d", key, fallback))
		return fallback
	}
	return int(max(min(v, math.MaxInt32), math.MinInt32))
}

func (t table) boolean(key string, fallback bool) bool {
	if !t.has(key) {
		return fallback
	}
	v, ok := t.values[key].(bool)
	if !ok {
		t.failType(key, t.values[key], "true or false", fmt.Sprintf("use %s = %t, without quotes", key, !fallback))
		return fallback
	}
	return v
}

// choice reads a string that must be one of choices.
func choice[T ~string](t table, key string, fallback T, choices []T) T {
	v := T(t.text(key, string(fallback), string(choices[0])))
	if slices.Contains(choices, v) {
		return v
	}
	t.fail(t.at(key), fmt.Sprintf("%s = %q is not a valid choice", t.name(key), v),
		fmt.Sprintf("use %s = %s", key, phrase.Or(mapSlice(choices, quoted[T]))))
	return fallback
}

// duration reads a positive duration such as "500ms".
func (t table) duration(key string, fallback time.Duration) time.Duration {
	return t.parseDuration(key, fallback, false)
}

// durationOrZero also accepts "0s".
func (t table) durationOrZero(key string, fallback time.Duration) time.Duration {
	return t.parseDuration(key, fallback, true)
}

func (t table) parseDuration(key string, fallback time.Duration, zero bool) time.Duration {
	if !t.has(key) {
		return fallback
	}
	value := t.values[key]
	const units = "use a number with a unit: ms, s, m or h, as in \"500ms\", \"2s\" or \"1m30s\""
	text, ok := value.(string)
	if !ok {
		fix := units
		switch v := value.(type) {
		case int64:
			fix = suggestUnit(key, strconv.FormatInt(v, 10), float64(v), fallback)
		case float64:
			if v > 0 && v < 1e6 {
				rounded := time.Duration(v * float64(time.Second)).Round(time.Millisecond)
				fix = fmt.Sprintf("use %s = %q for seconds", key, config.FormatDuration(rounded))
			}
		}
		t.failType(key, value, "a duration", fix)
		return fallback
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		fix := units
		if v, err := strconv.ParseFloat(text, 64); err == nil {
			fix = suggestUnit(key, text, v, fallback)
		}
		t.fail(t.at(key), fmt.Sprintf("%s = %q is not a duration", t.name(key), text), fix)
		return fallback
	}
	switch {
	case d < 0:
		t.fail(t.at(key), fmt.Sprintf("%s = %q is negative", t.name(key), text), units)
	case d == 0 && !zero:
		t.fail(t.at(key), fmt.Sprintf("%s must be longer than zero", t.name(key)),
			units+"; remove the key for the default")
	case d > config.MaxDuration:
		t.fail(t.at(key), fmt.Sprintf("%s = %q is longer than a year", t.name(key), text), units)
	default:
		return d
	}
	return fallback
}

// texts reads a list of strings.
func (t table) texts(key string, value any, example string) []string {
	list, ok := value.([]any)
	if !ok {
		t.failType(key, value, "a list of strings", example)
		return nil
	}
	var texts []string
	for i, v := range list {
		s, ok := v.(string)
		if !ok {
			t.fail(t.at(key, fmt.Sprintf("[%d]", i)),
				fmt.Sprintf("%s contains %s; expected a string", t.name(key), describeValue(v)), example)
			continue
		}
		texts = append(texts, s)
	}
	return texts
}

// stringList returns a reader for a list of strings.
func stringList(example string) func(table, string) []string {
	return func(t table, key string) []string { return t.texts(key, t.values[key], example) }
}

// oneOrMore returns a reader for a string or a non-empty list of strings.
func oneOrMore(example string) func(table, string) []string {
	return func(t table, key string) []string {
		if text, ok := t.values[key].(string); ok {
			return []string{text}
		}
		before := len(t.errs)
		list := t.texts(key, t.values[key], example)
		if len(list) == 0 && len(t.errs) == before {
			t.fail(t.at(key), fmt.Sprintf("%s is empty", t.name(key)), example+", or remove it")
		}
		return list
	}
}

// references reads a list that names checks or groups, as noun says. An entry is a name, or a table with the name
// under the key noun and some of the options. It yields each name with its table, which is empty for a plain name.
// entry is what messages call an entry.
func (t table) references(key, noun, entry, example string, options ...string) iter.Seq2[string, table] {
	return func(yield func(string, table) bool) {
		var list []any
		switch v := t.values[key].(type) {
		case string:
			list = []any{v}
		case []any:
			list = v
		default:
			t.failType(key, v, "a list of "+noun+"s", example)
		}
		for i, v := range list {
			nested := table{reader: t.reader, path: slices.Concat(t.path, []string{key, fmt.Sprintf("[%d]", i)})}
			name, plain := v.(string)
			if !plain {
				nested.values, _ = v.(map[string]any)
				if nested.values == nil {
					t.fail(nested.at(),
						fmt.Sprintf("%s contains %s; expected the name of a %s", t.name(key), describeValue(v), noun), example)
					continue
				}
				nested.allowKeys(append([]string{noun}, options...)...)
				before := len(t.errs)
				name = nested.text(noun, "", "NAME")
				if name == "" {
					if len(t.errs) == before {
						t.fail(nested.at(), entry+" does not specify a "+noun, example)
					}
					continue
				}
			}
			if !yield(name, nested) {
				return
			}
		}
	}
}

// weight reads the weight of a reference, or returns 0 if none is set.
func (t table) weight() int {
	if !t.has("weight") {
		return 0
	}
	return t.number("weight", 5)
}

// textTable reads a table of strings. It returns nil if there is none.
func (t table) textTable(key, example string) map[string]string {
	sub, ok := t.subtable(key, example)
	if !ok {
		return nil
	}
	var texts map[string]string
	for _, k := range sub.keys() {
		v, ok := sub.values[k].(string)
		if !ok {
			fix := fmt.Sprintf("use %s = \"…\"", tomltext.QuoteKey(k))
			switch sub.values[k].(type) {
			case int64, float64, bool:
				fix = fmt.Sprintf("use %s = \"%v\"", tomltext.QuoteKey(k), sub.values[k])
			}
			sub.failType(k, sub.values[k], "a string", fix)
			continue
		}
		if texts == nil {
			texts = map[string]string{}
		}
		texts[k] = v
	}
	return texts
}

// subtable returns the table under a key, or an empty table and false.
func (t table) subtable(key, example string) (table, bool) {
	path := slices.Concat(t.path, []string{key})
	if !t.has(key) {
		return table{reader: t.reader, path: path}, false
	}
	values, ok := t.values[key].(map[string]any)
	if !ok {
		t.failType(key, t.values[key], "a table", example)
	}
	return table{reader: t.reader, path: path, values: values}, ok
}

// describeValue describes a decoded value for an error message.
func describeValue(v any) string {
	switch v := v.(type) {
	case string:
		if strings.Contains(v, "://") {
			return "a URL" // a URL may be a secret
		}
		return fmt.Sprintf("the string %q", v)
	case int64:
		return fmt.Sprintf("the number %d", v)
	case float64:
		return fmt.Sprintf("the number %v", v)
	case bool:
		return fmt.Sprintf("%t", v)
	case time.Time:
		return "a date"
	case []any:
		return "a list"
	case []map[string]any:
		return "a list of tables"
	case map[string]any:
		return "a table"
	}
	return fmt.Sprintf("%T", v)
}
