package editor

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"haven/internal/tomltext"
)

// decode returns a TOML value, or nil if text is not one.
func decode(text string) any {
	text = "value = " + text
	if tomltext.CheckLimits(text) != nil {
		return nil
	}
	var values map[string]any
	if _, err := toml.Decode(text, &values); err != nil {
		return nil
	}
	return values["value"]
}

// encode returns a decoded value as TOML, on one line. Floats and dates become strings.
func encode(value any) string {
	var members []string
	switch value := value.(type) {
	case bool, int64:
		return fmt.Sprint(value)
	case []any:
		for _, member := range value {
			members = append(members, encode(member))
		}
		return "[" + strings.Join(members, ", ") + "]"
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			members = append(members, tomltext.QuoteKey(key)+" = "+encode(value[key]))
		}
		return "{ " + strings.Join(members, ", ") + " }"
	}
	return tomltext.Quote(fmt.Sprint(value))
}

// replace changes the value at place from old to next. A table or list of several lines is edited member by member, so
// that the members that stay keep their comments.
func replace(text string, place []string, old, next any) string {
	written := tomltext.Value(text, place...) // empty for a table with a header
	isOneLine := written != "" && !strings.Contains(written, "\n")
	_, isList := next.([]any)
	switch {
	case !isOneLine && isTable(old) && isTable(next):
		return replaceKeys(text, place, old.(map[string]any), next.(map[string]any))
	case !isOneLine && isList && strings.HasPrefix(written, "["):
		return replaceMembers(text, place, asList(old), asList(next))
	}
	return tomltext.Set(text, encode(next), place...)
}

func replaceKeys(text string, place []string, old, next map[string]any) string {
	place = slices.Clip(place)
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if !reflect.DeepEqual(old[key], next[key]) {
			text = replace(text, append(place, key), old[key], next[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if next[key] == nil {
			text = tomltext.Delete(text, append(place, key)...)
		}
	}
	return text
}

// replaceMembers appends the new members, deletes those that next lacks, and puts the rest in next's order.
func replaceMembers(text string, place []string, old, next []any) string {
	text = tomltext.AddTrailingComma(text, place...)
	unwanted := slices.Clone(old)      // nil for a member that stays
	positions := make([]int, len(old)) // in next, of each member in the text
	for position, member := range next {
		i := slices.IndexFunc(unwanted, func(other any) bool { return reflect.DeepEqual(other, member) })
		if i < 0 {
			text = tomltext.Append(text, encode(member), place...)
			positions = append(positions, position)
			continue
		}
		unwanted[i] = nil
		positions[i] = position
	}
	for i, member := range slices.Backward(unwanted) {
		if member != nil {
			text = tomltext.Delete(text, tomltext.Member(place, i)...)
			positions = slices.Delete(positions, i, i+1)
		}
	}
	for sorted := range positions {
		for i := sorted; i > 0 && positions[i] < positions[i-1]; i-- {
			text = tomltext.MoveUp(text, i, place...)
			positions[i-1], positions[i] = positions[i], positions[i-1]
		}
	}
	return text
}

// asList returns the members of a list. Many keys accept a single member without brackets.
func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

func isTable(value any) bool {
	_, ok := value.(map[string]any)
	return ok
}

func mapSlice[A, B any](list []A, f func(A) B) (all []B) {
	for _, a := range list {
		all = append(all, f(a))
	}
	return all
}
