package crm

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// abbreviable lists the levels whose verbs may be abbreviated. Others take names where a verb could stand.
var abbreviable = []string{"resource", "node", "cluster", "configure", "agent"}

// minAbbreviation is the length of the shortest abbreviation.
const minAbbreviation = 2

// expand replaces abbreviations in the first two words, as in "res mig web n2".
func expand(root *cobra.Command, words []string) []string {
	words = slices.Clone(words)
	if len(words) == 0 {
		return words
	}
	words[0] = expandLevel(root, words[0])
	if len(words) > 1 && slices.Contains(abbreviable, words[0]) {
		level, _, _ := root.Find(words[:1]) // the command exists
		words[1] = complete(vocabulary(level), words[1])
	}
	return words
}

// expandLevel prefers the documented commands, because "res" must not be ambiguous for the sake of the shortcut "restart".
func expandLevel(root *cobra.Command, word string) string {
	all := vocabulary(root)
	if all[word] != "" {
		return word
	}
	documented := map[string]string{}
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() && strings.HasPrefix(cmd.Name(), word) {
			documented[cmd.Name()] = cmd.Name()
		}
	}
	if len(documented) > 0 {
		return complete(documented, word)
	}
	return complete(all, word)
}

// complete returns the only word of a vocabulary that begins with prefix, or else prefix.
func complete(known map[string]string, prefix string) string {
	if known[prefix] != "" || len(prefix) < minAbbreviation {
		return prefix
	}
	if word, ok := onlyMatch(known, func(word string) bool { return strings.HasPrefix(word, prefix) }); ok {
		return word
	}
	return prefix
}

// onlyMatch returns the meaning of the matching words of a vocabulary, if they all have the same one.
func onlyMatch(known map[string]string, matches func(string) bool) (string, bool) {
	meanings := map[string]bool{}
	for word, meaning := range known {
		if matches(word) {
			meanings[meaning] = true
		}
	}
	if len(meanings) != 1 {
		return "", false
	}
	return slices.Collect(maps.Keys(meanings))[0], true
}

// vocabulary maps each word that may follow a command to its meaning: the name of a subcommand, or the word itself if
// only the rules know the word.
func vocabulary(parent *cobra.Command) map[string]string {
	known := map[string]string{}
	path := strings.Fields(parent.CommandPath())[1:]
	for _, r := range rules {
		patterns := strings.Fields(r.typed)
		if len(patterns) <= len(path) || !slices.EqualFunc(patterns[:len(path)], path, matchWord) {
			continue
		}
		for word := range strings.SplitSeq(patterns[len(path)], "|") {
			if !strings.ContainsAny(word, "*$.") {
				known[word] = word
			}
		}
	}
	for _, cmd := range parent.Commands() {
		for _, word := range append([]string{cmd.Name()}, cmd.Aliases...) {
			known[word] = cmd.Name()
		}
	}
	return known
}

// Suggest returns the commands that an unknown word after parent may have meant: the only one that differs from it
// by one typo, or those of the same name on other levels.
//
// Similar words often have opposite effects, such as "unstandby" and "standby", or "ofline" and "online". So the
// first letter must be right, and a word that resembles two commands, also foreign ones, gets no suggestion.
func Suggest(parent *cobra.Command, word string) (commands []string) {
	for _, level := range parent.Commands() {
		for _, verb := range level.Commands() {
			if verb.IsAvailableCommand() && verb.Name() == word {
				commands = append(commands, verb.CommandPath())
			}
		}
	}
	if len(commands) > 0 {
		return commands
	}
	known := vocabulary(parent)
	if word == "" || known[word[1:]] != "" {
		return nil // "uban" may be "ban" or "unban"
	}
	if meant, ok := onlyMatch(known, func(candidate string) bool { return isTypo(word, candidate) }); ok {
		return []string{parent.CommandPath() + " " + meant}
	}
	return nil
}

// isTypo reports whether typed is word with one letter added, missing, wrong or swapped, other than the first.
func isTypo(typed, word string) bool {
	same := 0
	for same < min(len(typed), len(word)) && typed[same] == word[same] {
		same++
	}
	if same == 0 || typed == word {
		return false
	}
	a, b := typed[same:], word[same:]
	if a == "" || b == "" {
		return len(a)+len(b) == 1
	}
	swapped := len(a) > 1 && len(b) > 1 && a[0] == b[1] && a[1] == b[0] && a[2:] == b[2:]
	return swapped || a[1:] == b || a == b[1:] || a[1:] == b[1:]
}

// Ambiguous returns the verbs of a level that begin with word, if there are several.
func Ambiguous(level *cobra.Command, word string) (verbs []string) {
	for _, cmd := range level.Commands() {
		if strings.HasPrefix(cmd.Name(), word) {
			verbs = append(verbs, cmd.Name())
		}
	}
	if len(verbs) < 2 || !level.HasParent() || word == "" {
		return nil
	}
	slices.Sort(verbs)
	return verbs
}
