package editor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"haven/config/internal/tomltext"
)

// decode returns a TOML value, or nil if text is not one.
func decode(text string) any {
	var values map[string]any
	if _, err := toml.Decode("value = "+text, &values); err != nil {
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
