package config

import (
	"fmt"
	"iter"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/internal/phrase"
)

// reader collects problems while a decoded document is read.
type reader struct {
	doc      *document
	errs     Problems
	warnings Problems
	// skip holds the paths of keys already reported as a whole.
	skip map[string]bool
	// suppressed holds messages of Validate to drop, because they only follow from an error already reported.
	suppressed map[string]bool
}

func (r *reader) fail(p Place, what, fix string) {
	r.errs = append(r.errs, Problem{Place: p, What: what, Fix: fix})
}

func (r *reader) warn(p Place, what, fix string) {
	r.warnings = append(r.warnings, Problem{Place: p, What: what, Fix: fix})
}

// table is a decoded TOML table with its path.
type table struct {
	*reader
	path   []string
	values map[string]any
}

func (t table) at(keys ...string) Place { return t.doc.at(slices.Concat(t.path, keys)...) }

func (t table) keyAt(key string) Place { return t.doc.keyAt(slices.Concat(t.path, []string{key})...) }

// name returns a key's full name, such as resources.db.monitor.
func (t table) name(key string) string {
	return strings.Join(slices.Concat(t.path, []string{key}), ".")
}

// keys returns the table's keys in file order.
func (t table) keys() []string {
	order := make(map[string]int, len(t.values))
	keys := make([]string, 0, len(t.values))
	for k := range t.values {
		if t.skip[joinPath(slices.Concat(t.path, []string{k}))] {
			continue
		}
		keys = append(keys, k)
		order[k] = math.MaxInt
	}
	for i, e := range t.doc.entries {
		if n := len(t.path); len(e.path) > n && slices.Equal(e.path[:n], t.path) {
			if k := e.path[n]; order[k] == math.MaxInt {
				order[k] = i
			}
		}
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
		if slices.Contains(known, k) {
			continue
		}
		fix := "the keys here are " + strings.Join(known, ", ")
		if where := t.suggestPlace(k); where != "" {
			t.fail(t.keyAt(k), t.unknownKeyMessage(k), where)
			continue
		}
		if suggestion := Nearest(k, known); suggestion != "" {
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

// suggestPlace suggests the right place for a misplaced key, such as a top-level key under a [table],
// or a node or group without its [table]. It returns "" if it has no suggestion.
func (t table) suggestPlace(key string) string {
	if len(t.path) > 0 {
		if fix := foreignKey(t.path, key); fix != "" {
			return fix
		}
		if slices.Contains(clusterKeys.names(), key) {
			return fmt.Sprintf("%s is a top-level key: put it above the first [table]", key)
		}
		misspeltLine := t.path[0] == "groups" && !t.has("line")
		if !misspeltLine && looksLikeGroup(t.values[key]) {
			return fmt.Sprintf("if %s is a group, put it directly below [groups]", key)
		}
		return ""
	}
	if slices.Contains(quorumKeys.names(), key) {
		return fmt.Sprintf("move %s under [quorum]", key)
	}
	switch v := t.values[key].(type) {
	case []any:
		if len(v) > 0 && Nearest(key, clusterKeys.names()) == "" {
			if a, ok := v[0].(string); ok {
				if _, err := netip.ParseAddr(a); err == nil {
					return fmt.Sprintf("[nodes] above it, if %s is a node", key)
				}
			}
		}
	case string:
		if len(strings.Fields(v)) > 1 {
			return fmt.Sprintf("[groups] above it, if %s is a group", key)
		}
	case map[string]any:
		if slices.Contains([]string{"virtual_server", "virtual", "director", "directors", "ldirectord", "lvs"}, key) {
			return "[ipvs.NAME] defines a director"
		}
		if _, ok := v["addresses"]; ok {
			return fmt.Sprintf("[nodes] above it, if %s is a node", key)
		}
		if _, ok := v["line"]; ok {
			return fmt.Sprintf("[groups] above it, if %s is a group", key)
		}
	}
	return ""
}

// looksLikeGroup reports whether a value is most likely a group that was added at the end of the file, in another table:
// a table with a line, or a name followed by words of which one is an address.
func looksLikeGroup(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return v["line"] != nil
	case string:
		words := strings.Fields(v)
		if len(words) < 2 || strings.Contains(words[0], "/") {
			return false
		}
		return slices.ContainsFunc(words[1:], func(w string) bool {
			address, _, _ := strings.Cut(w, "/")
			_, err := netip.ParseAddr(address)
			return err == nil
		})
	}
	return false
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
		t.failType(key, t.values[key], "a text", fmt.Sprintf("%s = %q", key, example))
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
		t.failType(key, t.values[key], "a whole number", fmt.Sprintf("%s = %d", key, fallback))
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
		t.failType(key, t.values[key], "true or false", fmt.Sprintf("%s = %t, without quotes", key, !fallback))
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
	t.fail(t.at(key), fmt.Sprintf("%s = %q is not a valid choice", t.name(key), v), fmt.Sprintf("%s = %s", key, phrase.Or(mapSlice(choices, quoted[T]))))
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
	const units = "a number with a unit: ms, s, m or h, as in \"500ms\", \"2s\" or \"1m30s\""
	text, ok := value.(string)
	if !ok {
		fix := units
		switch v := value.(type) {
		case int64:
			fix = suggestUnit(key, strconv.FormatInt(v, 10), float64(v), fallback)
		case float64:
			if v > 0 && v < 1e6 {
				rounded := time.Duration(v * float64(time.Second)).Round(time.Millisecond)
				fix = fmt.Sprintf("%s = %q for seconds", key, FormatDuration(rounded))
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
		t.fail(t.at(key), fmt.Sprintf("%s must be longer than zero", t.name(key)), units+"; leave the key out for the default")
	case d > MaxDuration:
		t.fail(t.at(key), fmt.Sprintf("%s = %q is longer than a year", t.name(key), text), units)
	default:
		return d
	}
	return fallback
}

// suggestUnit suggests a unit for a bare number. It picks milliseconds if seconds would be at least
// 100 times the default, as in deadtime = "500".
func suggestUnit(key, number string, value float64, defaultValue time.Duration) string {
	if defaultValue > 0 && value >= 100*defaultValue.Seconds() {
		return fmt.Sprintf("%s = \"%sms\" for milliseconds", key, number)
	}
	return fmt.Sprintf("%s = \"%ss\" for seconds", key, number)
}

// texts reads a list of strings.
func (t table) texts(key string, value any, example string) []string {
	list, ok := value.([]any)
	if !ok {
		t.failType(key, value, "a list of texts", example)
		return nil
	}
	var texts []string
	for i, v := range list {
		s, ok := v.(string)
		if !ok {
			t.fail(t.at(key, fmt.Sprintf("[%d]", i)), fmt.Sprintf("%s has %s where a text belongs", t.name(key), describeValue(v)), example)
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
			t.fail(t.at(key), fmt.Sprintf("%s is empty", t.name(key)), example+", or leave it out")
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
					t.fail(nested.at(), fmt.Sprintf("%s has %s where the name of a %s belongs", t.name(key), describeValue(v), noun), example)
					continue
				}
				nested.allowKeys(append([]string{noun}, options...)...)
				before := len(t.errs)
				name = nested.text(noun, "", "NAME")
				if name == "" {
					if len(t.errs) == before {
						t.fail(nested.at(), entry+" names no "+noun, example)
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

// weight reads the weight of a reference; 0: it has none.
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
			fix := fmt.Sprintf("%s = \"…\"", quoteKey(k))
			switch sub.values[k].(type) {
			case int64, float64, bool:
				fix = fmt.Sprintf("%s = \"%v\"", quoteKey(k), sub.values[k])
			}
			sub.failType(k, sub.values[k], "a text", fix)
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
		return fmt.Sprintf("the text %q", v)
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

// FormatDuration formats a duration compactly: 2s, 500ms, 10m, 1h30m. time.ParseDuration can parse the
// result.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// quoteKey quotes a key if TOML requires it.
func quoteKey(key string) string {
	for _, c := range []byte(key) {
		if !isBare(c) || c >= 0x80 {
			return Quote(key)
		}
	}
	if key == "" {
		return `""`
	}
	return key
}

// Quote writes a TOML basic string.
func Quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04X`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
