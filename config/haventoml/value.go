package haventoml

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/BurntSushi/toml"

	"haven/config/internal/tomltext"
)

// This file converts between the three forms of a value: as typed on a command line, as decoded, and as TOML.

// parseTyped returns the value that an operator has typed for k. Parse judges whether it is a valid one.
func (k Key) parseTyped(typed string) (any, error) {
	isScalar := len(k.keys) == 0 && (k.kind == kindText || k.kind == kindLiteral)
	isList := strings.HasPrefix(typed, "[") && strings.HasSuffix(typed, "]")
	switch {
	case !utf8.ValidString(typed):
		return nil, fmt.Errorf("the value of %s is not UTF-8", k)
	case !isScalar && (isList || strings.HasPrefix(typed, "{")):
		value := decodeValue(typed)
		if value == nil {
			return nil, fmt.Errorf("the value of %s is not valid TOML: quote its strings, or omit the brackets", k)
		}
		return value, nil
	case k.kind == kindTable:
		return nil, fmt.Errorf("%s is a table: name one of its keys, as in %[1]s.KEY=VALUE", k)
	case k.kind == kindText:
		return typed, nil
	case k.kind == kindLiteral:
		return parseLiteral(typed), nil
	}

	words, err := splitQuoted(typed, k.separator())
	if err != nil {
		return nil, fmt.Errorf("the value of %s: %w", k, err)
	}
	return mapSlice(words, toAny), nil
}

func toAny(text string) any { return text }

func parseLiteral(typed string) any {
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

// formatTyped is the reverse of parseTyped, for all but tables.
func (s schema) formatTyped(value any) string {
	words := mapSlice(asList(value), sprint[any])
	if s.kind != kindList && s.kind != kindCommand {
		return strings.Join(words, "")
	}
	for i, word := range words {
		if word == "" || strings.ContainsAny(word, ` '"{`+string(s.separator())) || strings.HasSuffix(word, "]") {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
		}
	}
	return strings.Join(words, string(s.separator()))
}

func (s schema) separator() rune {
	if s.kind == kindCommand {
		return ' '
	}
	return ','
}

// splitQuoted divides text at each separator outside of single or double quotes, and removes the quotes. It drops
// spaces after a separator, and empty parts without quotes.
func splitQuoted(text string, separator rune) (parts []string, err error) {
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

// asList returns the members of a list. Many keys accept a single member without brackets.
func asList(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

// decodeValue returns a TOML value, or nil if text is not one.
func decodeValue(text string) any {
	var values map[string]any
	if _, err := toml.Decode("value = "+text, &values); err != nil {
		return nil
	}
	return values["value"]
}

// encodeValue returns a value as TOML, on one line.
func encodeValue(value any) string {
	switch value := value.(type) {
	case bool, int64:
		return fmt.Sprint(value)
	case []any:
		return "[" + joinCommas(mapSlice(value, encodeValue)) + "]"
	case map[string]any:
		pair := func(key string) string { return tomltext.QuoteKey(key) + " = " + encodeValue(value[key]) }
		return "{ " + joinCommas(mapSlice(sortedKeys(value), pair)) + " }"
	}
	return tomltext.Quote(fmt.Sprint(value))
}
