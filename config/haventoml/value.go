package haventoml

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"haven/config/internal/tomltext"
)

// This file converts between a value as it is typed on a command line, and as it is decoded from TOML.

// parseTyped returns the value that an operator has typed for k. Parse judges whether it is a valid one.
func (k Key) parseTyped(typed string) (any, error) {
	isScalar := len(k.keys) == 0 && (k.kind == kindText || k.kind == kindLiteral)
	isList := strings.HasPrefix(typed, "[") && strings.HasSuffix(typed, "]")
	switch {
	case !utf8.ValidString(typed):
		return nil, fmt.Errorf("the value of %s is not UTF-8", k)
	case !isScalar && (isList || strings.HasPrefix(typed, "{")):
		value := tomltext.Decode(typed)
		if value == nil {
			return nil, fmt.Errorf("the value of %s is not valid TOML: quote its strings, or omit the brackets", k)
		}
		return value, nil
	case k.kind == kindTable:
		return nil, fmt.Errorf("%s is a table: name one of its keys, as in %[1]s.KEY=VALUE", k)
	case k.kind == kindText:
		return typed, nil
	case k.kind == kindLiteral:
		return tomltext.ParseLiteral(typed), nil
	}

	words, err := tomltext.SplitQuoted(typed, k.separator())
	if err != nil {
		return nil, fmt.Errorf("the value of %s: %w", k, err)
	}
	return mapSlice(words, toAny), nil
}

func toAny(text string) any { return text }

// formatTyped is the reverse of parseTyped, for all but tables.
func (s schema) formatTyped(value any) string {
	words := mapSlice(tomltext.AsList(value), sprint[any])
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
