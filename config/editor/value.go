package editor

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"haven/config"
	"haven/config/haventoml"
)

// This file converts between a value as it is typed on a command line, and as it is decoded from TOML.

// parseTyped returns the value that an operator has typed for k. haventoml.Parse judges whether the value is valid.
func (k Key) parseTyped(typed string) (any, error) {
	isScalar := len(k.Keys) == 0 && (k.Kind == haventoml.KindText || k.Kind == haventoml.KindLiteral)
	isList := strings.HasPrefix(typed, "[") && strings.HasSuffix(typed, "]")
	switch {
	case !utf8.ValidString(typed):
		return nil, fmt.Errorf("the value of %s is not UTF-8", k)
	case !isScalar && (isList || strings.HasPrefix(typed, "{")):
		value := decode(typed)
		if value == nil {
			return nil, fmt.Errorf("the value of %s is not valid TOML: quote its strings, or omit the brackets", k)
		}
		return value, nil
	case k.Kind == haventoml.KindTable && k.written == nil && strings.Contains(k.Name, "."):
		// FindKey has taken a mistyped key for the end of a new table's name.
		last := k.Name[strings.LastIndex(k.Name, ".")+1:]
		return nil, fmt.Errorf("unknown key %s: %s", k, config.Suggest(last, k.names(), nil, "use one of these keys:"))
	case k.Kind == haventoml.KindTable:
		return nil, fmt.Errorf("%s is a table: name one of its keys, as in %[1]s.KEY=VALUE", k)
	case k.Kind == haventoml.KindText:
		return typed, nil
	case k.Kind == haventoml.KindLiteral:
		return parseLiteral(typed), nil
	}

	words, err := splitQuoted(typed, k.separator())
	if err != nil {
		return nil, fmt.Errorf("the value of %s: %w", k, err)
	}
	return mapSlice(words, toAny), nil
}

func toAny(text string) any { return text }

// formatTyped is the reverse of parseTyped, for all but tables.
func (k Key) formatTyped(value any) string {
	words := mapSlice(asList(value), func(member any) string { return fmt.Sprint(member) })
	if k.Kind != haventoml.KindList && k.Kind != haventoml.KindCommand {
		return strings.Join(words, "")
	}
	for i, word := range words {
		if word == "" || strings.ContainsAny(word, ` '"{`+string(k.separator())) || strings.HasSuffix(word, "]") {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'"'"'`) + "'"
		}
	}
	return strings.Join(words, string(k.separator()))
}

func (k Key) separator() rune {
	if k.Kind == haventoml.KindCommand {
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

// parseLiteral returns the int64 or bool that an unquoted word stands for, or else the word.
func parseLiteral(typed string) any {
	if n, err := strconv.ParseInt(typed, 10, 64); err == nil {
		return n
	}
	switch strings.ToLower(typed) { // Ansible writes True, and Heartbeat's users write "on"
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
		return false
	}
	return typed
}
