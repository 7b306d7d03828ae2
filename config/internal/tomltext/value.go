package tomltext

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"
)

// Decode returns a TOML value, or nil if text is not one.
func Decode(text string) any {
	var values map[string]any
	if _, err := toml.Decode("value = "+text, &values); err != nil {
		return nil
	}
	return values["value"]
}

// Encode returns a decoded value as TOML, on one line. Floats and dates become strings.
func Encode(value any) string {
	var members []string
	switch value := value.(type) {
	case bool, int64:
		return fmt.Sprint(value)
	case []any:
		for _, member := range value {
			members = append(members, Encode(member))
		}
		return "[" + strings.Join(members, ", ") + "]"
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			members = append(members, QuoteKey(key)+" = "+Encode(value[key]))
		}
		return "{ " + strings.Join(members, ", ") + " }"
	}
	return Quote(fmt.Sprint(value))
}

// SplitQuoted divides text at each separator outside of single or double quotes, and removes the quotes. It drops
// spaces after a separator, and empty parts without quotes.
func SplitQuoted(text string, separator rune) (parts []string, err error) {
	var quote rune
	begun := false
	for _, r := range text {
		if quote == 0 && (r == separator || r == ' ' && !begun) {
			begun = false
			continue
		}
		if !begun {
			parts = append(parts, "")
			begun = true
		}
		switch {
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case quote != 0 && r == quote:
			quote = 0
		default:
			parts[len(parts)-1] += string(r)
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("the closing %c is missing", quote)
	}
	return parts, nil
}

// ParseLiteral returns the int64 or bool that an unquoted word stands for, or else the word.
func ParseLiteral(typed string) any {
	if n, err := strconv.ParseInt(typed, 10, 64); err == nil {
		return n
	}
	switch strings.ToLower(typed) { // Ansible writes True, and Heartbeat's users on
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
		return false
	}
	return typed
}

// AsList returns the members of a list. Many keys accept a single member without brackets.
func AsList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}
