package redact

import (
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/process"
)

// commandKeys are the JSON keys of a configuration whose value is a program with its arguments.
var commandKeys = strings.Fields("command exec server_up server_down quorum_up quorum_down fallback start stop standby failed shutdown")

// commonWords are frequent as arguments, and a report would be unreadable without them.
var commonWords = strings.Fields(`start stop restart reload status monitor check standby failed shutdown master backup fault
	primary secondary active online offline true false then else done exit exec echo localhost`)

// Arguments returns a function that removes the arguments of the user's programs from a text, wherever they occur: a
// program may print its arguments, and any of them may be a secret. isScript tells the resources whose words after "::"
// are such arguments.
func Arguments(c *config.Cluster, isScript func(config.Resource) bool) func(string) string {
	arguments := argumentsInJSON("", decodedJSON(c))
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if command := r.Describe().Command; command != "" {
				arguments = append(arguments, strings.Fields(command)...)
			} else if isScript(r) {
				arguments = slices.AppendSeq(append(arguments, r.Args...), maps.Values(r.Params))
			}
		}
	}

	names := namesIn(c)
	var secrets []string
	for _, argument := range arguments {
		for word := range strings.FieldsSeq(argument) { // an argument may be a shell's command
			if value := valueOf(word); !names[value] && !isPublicWord(value) {
				secrets = append(secrets, value)
			}
		}
	}
	return replacerOf(secrets).Replace
}

// argumentsInJSON returns the words of the commands anywhere in the decoded JSON value of a key.
func argumentsInJSON(key string, value any) (found []string) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			found = append(found, argumentsInJSON(name, member)...)
		}
	case []any:
		for _, element := range value {
			found = append(found, argumentsInJSON(key, element)...)
		}
	case string:
		if slices.Contains(commandKeys, key) {
			found = append(found, value)
		}
	}
	return found
}

// valueOf returns a word without a shell's punctuation, and without the name of an option or variable that it sets.
func valueOf(word string) string {
	const punctuation = `"';()`
	word = strings.Trim(word, punctuation)
	if _, value, assigns := strings.Cut(word, "="); assigns && len(value) >= minSecretLength && !strings.Contains(word, "://") {
		return strings.Trim(value, punctuation)
	}
	return word
}

// isPublicWord reports whether a word of a command is an option, a path, an address, a program or a common word.
func isPublicWord(word string) bool {
	_, err := netip.ParseAddr(word)
	if err == nil || strings.HasPrefix(word, "--") || filepath.IsAbs(word) {
		return true
	}
	return slices.Contains(commonWords, strings.ToLower(word)) || process.Find(word) != ""
}

// namesIn returns the names that the status shows to everybody.
func namesIn(c *config.Cluster) map[string]bool {
	names := map[string]bool{c.Name: true}
	for _, n := range c.Nodes {
		names[n.Name] = true
	}
	for _, check := range c.Checks {
		names[check.Name] = true
	}
	for _, g := range c.Groups {
		names[g.Name] = true
		for _, r := range g.Resources {
			names[r.Name] = true
		}
	}
	return names
}
