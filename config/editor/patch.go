package editor

import (
	"haven/config"
	"haven/config/haventoml"
)

// Patch makes the changes from old to next in text, the haven.toml of old, for groups, resources, checks and fence
// devices. It sets and unsets only the keys that differ, so comments and layout stay. failback is the file's
// auto_failback. haventoml.Parse checks the result.
func Patch(text string, old, next *config.Cluster, failback bool) (string, error) {
	for _, change := range haventoml.Changes(old, next, failback) {
		var err error
		if change.Value == "" {
			text, err = Unset(text, change.Path...)
		} else {
			text, err = Set(text, asTyped(change.Value), change.Path...)
		}
		if err != nil {
			return "", err
		}
	}
	return text, nil
}

// asTyped returns a TOML value as Set takes it.
func asTyped(value string) string {
	if plain, isText := decode(value).(string); isText {
		return plain
	}
	return value
}
