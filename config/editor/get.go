package editor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"haven/config"
	"haven/config/haventoml"
	"haven/config/redact"
	"haven/internal/phrase"
	"haven/internal/tomltext"
)

// A Key is a setting of a haven.toml, or a table of settings. The file need not have the key.
type Key struct {
	// Path names the key for Set and Unset. A member of a list goes by its name or address.
	Path []string

	haventoml.Schema

	place   []string // the key's path for tomltext, where a member of a list goes by its index
	written any      // the key's decoded value in the file, or nil
	parent  *Key
}

// FindKey returns the key of text with a name such as resources.nginx.service.start, or the top level for "". c is the
// configuration of text, which supplies the defaults. A name with dots needs quotes only if it is new and could mean
// something else. The error lists the valid keys.
func FindKey(text string, c *config.Cluster, name string) (Key, error) {
	var values map[string]any
	if _, err := toml.Decode(text, &values); err != nil {
		return Key{}, err
	}
	k := Key{Schema: haventoml.Describe(c), written: values}
	parts, err := splitQuoted(name, '.')
	for len(parts) > 0 && err == nil {
		n := k.partsOfName(parts)
		k, err = k.child(strings.Join(parts[:n], "."))
		parts = parts[n:]
	}
	return k, err
}

// Complete returns candidates for a word that begins a key's name, or a KEY=VALUE. A table ends in a dot, and any other
// key in suffix. Not all candidates begin with word.
func Complete(text string, c *config.Cluster, word, suffix string) (candidates []string) {
	if name, _, ok := strings.Cut(word, "="); ok {
		k, _ := FindKey(text, c, name) // an unknown key has no choices
		return mapSlice(k.Choices, func(choice string) string { return name + "=" + choice })
	}
	k, _ := FindKey(text, c, word[:strings.LastIndex(word, ".")+1])
	continuesWord := func(other Key) bool { return strings.HasPrefix(other.String(), word) }
	if k.parent != nil && slices.ContainsFunc(k.parent.children(), continuesWord) {
		k = *k.parent // the dot is part of a name
	}
	for _, child := range k.children() {
		if child.Kind == haventoml.KindTable || child.Short != "" {
			candidates = append(candidates, child.String()+".")
		} else {
			candidates = append(candidates, child.String()+suffix)
		}
	}
	return candidates
}

// String returns the name that FindKey accepts, such as groups.web.line.
func (k Key) String() string { return strings.Join(k.Path, ".") }

// DefaultMembers returns the default members of a list that the file does not set and that defaults to all members, in
// the form that Set accepts. For any other key it returns "".
func (k Key) DefaultMembers() string {
	if k.written != nil || !k.DefaultsToAll {
		return ""
	}
	return k.formatTyped(decode(k.Value))
}

// partsOfName returns how many of parts make the name of a key of k: the longest that exists, or else all up to a known key.
func (k Key) partsOfName(parts []string) int {
	if k.Entry == nil {
		return 1
	}
	names := k.names()
	for n := len(parts); n > 0; n-- {
		if slices.Contains(names, strings.Join(parts[:n], ".")) {
			return n
		}
	}
	for n := 1; n < len(parts); n++ {
		if _, ok := k.Entry.Find(parts[n]); ok {
			return n
		}
	}
	return len(parts)
}

// names returns the names of the keys below k, or of the members of a list of tables.
func (k Key) names() []string {
	if k.isTableList() {
		return k.memberNames()
	}
	names := mapSlice(k.Keys, func(s haventoml.Schema) string { return s.Name })
	if k.Entry == nil {
		return names
	}
	names = slices.AppendSeq(names, maps.Keys(k.table()))
	slices.Sort(names)
	return slices.Compact(names)
}

// children returns the keys directly below k.
func (k Key) children() []Key {
	return mapSlice(k.names(), func(name string) Key {
		child, _ := k.child(name) // k has a child for each of its names
		return child
	})
}

func (k Key) child(name string) (Key, error) {
	s, known := k.Find(name)
	child := Key{Schema: s, parent: &k, Path: append(slices.Clone(k.Path), name), written: k.table()[name]}
	switch {
	case known:
	case k.Entry != nil:
		child.Schema = *k.Entry
		child.Name = name
	case len(k.Keys) == 0:
		return Key{}, fmt.Errorf("unknown key %s: %s is not a table", child, k)
	default:
		return Key{}, fmt.Errorf("unknown key %s: %s", child, k.suggest(name))
	}

	child.place = append(slices.Clone(k.place), name)
	if child.isRequired() && !isTable(k.written) {
		child.place = k.place // the short form
	}
	if !k.isTableList() {
		return child, nil
	}
	if i := slices.Index(k.memberNames(), name); i >= 0 {
		child.place = tomltext.Member(k.place, i)
		child.written = asList(k.written)[i]
	}
	return child, nil
}

// suggest returns the fix for a key that k does not have. Often the name of the enclosing table was left out.
func (k Key) suggest(name string) string {
	for _, table := range k.children() {
		if slices.Contains(table.names(), name) {
			return fmt.Sprintf("did you mean %s.%s?", table, name)
		}
	}
	return config.Suggest(name, k.names(), nil, "use one of these keys:")
}

func (k Key) isTableList() bool { return k.Kind == haventoml.KindList && k.Entry != nil }

func (k Key) memberNames() []string { return mapSlice(asList(k.written), k.nameOfMember) }

// nameOfMember returns what identifies a member of a list. For a table that is its first key.
func (k Key) nameOfMember(member any) string {
	if k.isTableList() {
		member = Key{Schema: *k.Entry, written: member}.table()[k.Entry.Keys[0].Name]
	}
	return fmt.Sprint(member)
}

// table returns the keys that the file has below k, even if the file uses a short form.
func (k Key) table() map[string]any {
	switch value := k.written.(type) {
	case map[string]any:
		return value
	case nil, bool:
		return nil
	case string:
		if k.Short == "address" {
			return serverTable(value)
		}
	}
	return map[string]any{k.Short: k.written}
}

// serverTable returns the keys of a real server that is written as "10.0.0.22:80 weight=2".
func serverTable(text string) map[string]any {
	keys := map[string]any{}
	for word := range strings.FieldsSeq(text) {
		if name, value, ok := strings.Cut(word, "="); ok {
			keys[name] = parseLiteral(value)
		} else {
			keys["address"] = word
		}
	}
	return keys
}

// A Value is the value of one setting. Secrets are replaced by REMOVED.
type Value struct {
	Key     string `json:"key"`
	Value   any    `json:"value"`             // a string, number, boolean or list; nil: the key has no value
	Default bool   `json:"default,omitempty"` // the file does not set the key
	Text    string `json:"-"`                 // Value as Set accepts it
}

// Values returns the settings at and below k that have a value, including defaults. It fails if k is in a group,
// resource or other entry that does not exist.
func (k Key) Values() ([]Value, error) {
	for at := &k; at.parent != nil; at = at.parent {
		if len(at.Keys) > 0 && !slices.Contains(at.parent.names(), at.Name) {
			return nil, fmt.Errorf("there is no %s; see haven configure get %s", at, phrase.Shell(at.parent.String()))
		}
	}
	return k.values(), nil
}

func (k Key) values() (all []Value) {
	value := k.written
	if value == nil {
		value = decode(k.Value)
	}
	_, isSwitch := value.(bool)
	if k.isTableList() {
		value = mapSlice(k.names(), toAny)
	} else if k.Kind == haventoml.KindTable || k.Short != "" && !isSwitch {
		value = nil // the keys below k show the value
	}

	if text := k.formatTyped(value); text != "" {
		hidden := redact.Value(k.Name, text)
		if hidden != text {
			value = hidden
		}
		all = append(all, Value{Key: k.String(), Value: value, Default: k.written == nil, Text: hidden})
	}
	for _, child := range k.children() {
		if !child.namesMember() {
			all = append(all, child.values()...)
		}
	}
	return all
}

// namesMember reports whether k only repeats the name of a member of a list.
func (k Key) namesMember() bool {
	list := k.parent.parent
	return list != nil && list.isTableList() && k.Name == list.Entry.Keys[0].Name
}
