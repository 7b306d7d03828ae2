package editor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/haventoml"
	"haven/internal/tomltext"
)

// entryDepth is the length of the path of an entry such as [groups.NAME]. Deeper tables are written inline.
const entryDepth = 2

// Set gives the key at path a value, as an operator types it: 30s, true, n1,n2 for a list, or a program with its
// arguments. A list or table may also be TOML. Missing tables are created.
func Set(text, typed string, path ...string) (string, error) {
	k, err := keyAt(text, path)
	if err != nil {
		return "", err
	}
	value, err := k.parseTyped(typed)
	if err != nil {
		return "", err
	}
	if k.parent.isTableList() || k.namesMember() { // under another name, a repeated command would add the member again
		return "", fmt.Errorf("%s identifies a member of a list, and cannot be set: change the list with += and -=", k)
	}
	return k.set(text, value)
}

func (k Key) set(text string, value any) (string, error) {
	_, isSwitch := value.(bool)
	if k.Short != "" && isTable(k.written) && !isTable(value) && !isSwitch {
		k, _ = k.child(k.Short) // the table's other keys stay
	}
	if k.Kind == haventoml.KindList && k.Short == "" {
		value = mapSlice(asList(value), k.completeMember)
	}
	if k.has(value) {
		return text, nil
	}
	if isTable(k.written) && len(k.Path) <= entryDepth { // the table would lose its comments and its position
		return "", fmt.Errorf("%s exists: set its keys one by one, or unset it first", k)
	}
	return k.write(text, value), nil
}

// Unset removes the key or table at path, so that it has its default.
func Unset(text string, path ...string) (string, error) {
	k, err := keyAt(text, path)
	if err != nil || k.written == nil {
		return text, err
	}
	parent := k.parent
	rest := parent.table()
	delete(rest, k.Name)
	isNested := len(path) > entryDepth
	switch {
	case parent.isTableList():
		return parent.removeMember(text, k.Name), nil
	case isNested && len(rest) == 0 && !parent.Enables && !k.isRequired():
		return Unset(text, parent.Path...)
	case !isTable(parent.written):
		return parent.write(text, rest), nil
	}

	text = tomltext.Delete(text, k.place...)
	table := tomltext.Value(text, parent.place...)
	fitsShortForm := len(rest) == 1 && rest[parent.Short] != nil
	isInlineWithoutComment := table != "" && !strings.Contains(table, "#")
	if fitsShortForm && isInlineWithoutComment {
		text = tomltext.Set(text, tomltext.Value(text, append(parent.place, parent.Short)...), parent.place...)
	}
	return text, nil
}

// Add appends members, typed as for Set, to the list at path. A member with the name or address of an existing member
// replaces the existing member, unless only the name or address is given.
func Add(text, typed string, path ...string) (string, error) {
	return editMembers(text, typed, path, Key.addMember)
}

// Remove removes members, typed as for Set, from the list at path. The key goes with its last member.
func Remove(text, typed string, path ...string) (string, error) {
	return editMembers(text, typed, path, func(k Key, text string, member any) string {
		return k.removeMember(text, k.nameOfMember(k.completeMember(member)))
	})
}

func editMembers(text, typed string, path []string, edit func(k Key, text string, member any) string) (string, error) {
	k, err := keyAt(text, path)
	switch {
	case err != nil:
		return "", err
	case k.Kind != haventoml.KindList:
		return "", fmt.Errorf("%s is not a list", k)
	case k.Short != "" && isTable(k.written):
		return editMembers(text, typed, append(k.Path, k.Short), edit)
	}
	members, err := k.parseTyped(typed)
	if err != nil {
		return "", err
	}
	for _, member := range asList(members) {
		text = edit(k, text, member)
		k, err = keyAt(text, path)
		if err != nil {
			return "", err
		}
	}
	return text, nil
}

// completeMember returns a member that is given only by its name with the keys that it has in the file, such as its weight.
func (k Key) completeMember(member any) any {
	name, isText := member.(string)
	if i := slices.Index(k.memberNames(), name); i >= 0 && isText {
		return asList(k.written)[i]
	}
	if isText && k.isTableList() && k.Entry.Short == "" {
		return map[string]any{k.Entry.Keys[0].Name: name}
	}
	return member
}

func (k Key) addMember(text string, member any) string {
	member = k.completeMember(member)
	i := slices.Index(k.memberNames(), k.nameOfMember(member))
	switch {
	case i >= 0 && encode(member) == encode(asList(k.written)[i]):
		return text
	case i >= 0 && !k.hasBrackets(text):
		return k.write(text, []any{member})
	case i >= 0:
		return tomltext.Set(text, encode(member), tomltext.Member(k.place, i)...)
	case k.hasBrackets(text):
		return tomltext.Append(text, encode(member), k.place...)
	}
	return k.write(text, append(asList(k.written), member))
}

func (k Key) removeMember(text, name string) string {
	i := slices.Index(k.memberNames(), name)
	switch {
	case i < 0:
		return text
	case len(asList(k.written)) > 1:
		return tomltext.Delete(text, tomltext.Member(k.place, i)...)
	case k.Short != "" || k.isRequired() || k.DefaultsToAll:
		return k.write(text, []any{}) // a missing key would not mean an empty list
	}
	text, _ = Unset(text, k.Path...) // the key has been found
	return text
}

// write puts a value into the text that k is from.
func (k Key) write(text string, value any) string {
	parent := k.parent
	keys := parent.table()
	isListed := parent.isTableList() && k.written != nil && parent.hasBrackets(text)
	staysShort := k.isRequired() || k.Name == parent.Short && len(keys) == 1
	switch {
	case isListed, isTable(parent.written):
		return replace(text, k.place, k.written, value)
	case parent.isTableList():
		return parent.addMember(text, value)
	case staysShort:
		return parent.write(text, value)
	case len(parent.Path) <= entryDepth && parent.written == nil: // the new table gets a header
		return tomltext.Set(text, encode(value), k.place...)
	case len(parent.Path) == entryDepth && parent.Short != "":
		// The inline table keeps a group's or node's place in the order, and its line as it is written.
		table := fmt.Sprintf("{ %s = %s }", parent.Short, tomltext.Value(text, parent.place...))
		text = tomltext.Set(text, table, parent.place...)
		return tomltext.Set(text, encode(value), k.place...)
	}

	// The parent is missing, or has a short form: write it again as a whole.
	if keys == nil {
		keys = map[string]any{}
	}
	if parent.parent.isTableList() {
		keys[parent.Keys[0].Name] = parent.Name
	}
	keys[k.Name] = value
	return parent.write(text, keys)
}

// keyAt returns the key at a path, without defaults.
func keyAt(text string, path []string) (Key, error) {
	if len(path) == 0 {
		return Key{}, errors.New("the key is empty")
	}
	k, err := FindKey(text, new(config.Cluster), "")
	for i := 0; i < len(path) && err == nil; i++ {
		k, err = k.child(path[i])
	}
	return k, err
}

// has reports whether the file has this value, however it is written.
func (k Key) has(value any) bool {
	if k.written == nil {
		return false
	}
	if k.Short == "line" || k.isRequired() && k.Name == "line" {
		return slices.Equal(strings.Fields(fmt.Sprint(k.written)), strings.Fields(fmt.Sprint(value)))
	}
	return encode(asList(k.written)) == encode(asList(value))
}

// isRequired reports whether k is a group's line or a node's addresses.
func (k Key) isRequired() bool { return len(k.Path) == entryDepth+1 && k.Name == k.parent.Short }

func (k Key) hasBrackets(text string) bool {
	return strings.HasPrefix(tomltext.Value(text, k.place...), "[")
}

// RequireWatchdog makes the watchdog required in the text of a valid haven.toml. A timeout in the text stays.
func RequireWatchdog(text string, timeout time.Duration) string {
	if _, ok := tomltext.Find(text, "watchdog", "mode"); ok {
		text = tomltext.Set(text, tomltext.Quote(string(config.WatchdogRequired)), "watchdog", "mode")
	}
	if _, ok := tomltext.Find(text, "watchdog", "timeout"); ok {
		return text
	}
	return tomltext.Set(text, tomltext.Quote(config.FormatDuration(timeout)), "watchdog", "timeout")
}
