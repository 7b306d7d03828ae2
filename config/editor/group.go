package editor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/internal/tomltext"
)

// SetGroup adds a group to the text of a valid haven.toml, or replaces its line and keeps its other keys.
// It fails if the text is not TOML.
func SetGroup(text, name, line string) (string, error) {
	k, err := keyAt(text, []string{"groups", name, "line"})
	if err != nil {
		return "", err
	}
	if k.has(line) {
		return text, nil
	}
	isWrapped := strings.Contains(fmt.Sprint(k.written), "\n")
	if isWrapped && !tomltext.Fits(line) {
		return tomltext.Set(text, tomltext.QuoteWords(line), k.place...), nil
	}
	return k.write(text, line), nil
}

// A Position is a place in a group's line: before or after a resource, given by its word or name. The zero value is the end.
type Position struct{ Before, After string }

// AddResource adds a word to a group's line. If the line has the word at another position than at, the word is moved.
// AddResource fails if there is no such group or position.
func AddResource(text, group, word string, at Position) (string, error) {
	words, err := wordsOf(text, group)
	if err != nil {
		return "", err
	}
	if len(strings.Fields(word)) != 1 {
		return "", fmt.Errorf("%q is not one resource: put :: between an agent and its arguments", word)
	}
	present := slices.Index(words[1:], word) + 1
	if present > 0 {
		words = slices.Delete(words, present, present+1)
	}

	neighbor := cmp.Or(at.Before, at.After)
	found := findResource(words, neighbor)
	index := cmp.Or(present, len(words))
	switch {
	case neighbor == "":
	case len(found) == 0:
		return "", fmt.Errorf("group %s has no other resource %s; see haven configure get groups.%[1]s.line", phrase.Shell(group), neighbor)
	case at.Before != "":
		index = min(index, found[0])
	default:
		index = max(present, found[len(found)-1]+1)
	}
	return SetGroup(text, group, strings.Join(slices.Insert(words, index, word), " "))
}

// RemoveResource removes a resource, given by its word or name, from a group's line, if present. The resource's
// [resources.NAME] stays if that table has an agent or is still used. RemoveResource fails if there is no such group,
// or several resources have the name.
func RemoveResource(text, group, name string) (string, error) {
	words, err := wordsOf(text, group)
	if err != nil {
		return "", err
	}
	found := findResource(words, name)
	if len(found) == 0 {
		return text, nil
	}
	if len(found) > 1 {
		return "", fmt.Errorf("group %s has %s more than once: write it in full, as shown by haven configure get groups.%[1]s.line", phrase.Shell(group), name)
	}
	table := tableNames(words[0], words[found[0]])[0]
	text, err = SetGroup(text, group, strings.Join(slices.Delete(words, found[0], found[0]+1), " "))
	if err != nil {
		return "", err
	}
	if tomltext.Value(text, "resources", table, "agent") != "" {
		return text, nil
	}
	text, _, err = removeUnused(text, table) // haventoml.Parse would take an unused table for a typo
	return text, err
}

// removeUnused removes the [resources.NAME] of each word that no line has, and returns the names of those tables.
func removeUnused(text string, words ...string) (edited string, removed []string, err error) {
	groups, err := keyAt(text, []string{"groups"})
	if err != nil {
		return "", nil, err
	}
	var used []string
	for _, g := range groups.children() {
		used = append(used, tableNames(g.words()...)...)
	}
	for _, word := range words {
		without := tomltext.Delete(text, "resources", word)
		if without != text && !slices.Contains(used, word) {
			text = without
			removed = append(removed, word)
		}
	}
	return text, removed, nil
}

// wordsOf returns the words of a group's line. The first has the preferred nodes.
func wordsOf(text, group string) ([]string, error) {
	k, err := keyAt(text, []string{"groups", group})
	if err == nil && len(k.words()) == 0 {
		err = fmt.Errorf(`there is no group %s; to add it: haven configure group %[1]s "NODE RESOURCE…"`, phrase.Shell(group))
	}
	return k.words(), err
}

func (k Key) words() []string {
	line, _ := k.table()["line"].(string)
	return strings.Fields(line)
}

// tableNames returns the NAME of each [resources.NAME] that a line can have. All NFS exports share one.
func tableNames(line ...string) []string {
	group := config.Group{Text: strings.Join(line, " ")}
	return group.ResourceWords()
}

// findResource returns the index of a word in a line, or else the indexes of the words with that agent or address.
// Numbered names such as Filesystem-2 do not count: a repeated removal would take another resource.
func findResource(words []string, name string) (found []int) {
	for i := 1; i < len(words); i++ {
		if words[i] == name {
			return []int{i}
		}
		if r, _ := config.ParseWord(words[i]); r.Name == name {
			found = append(found, i)
		}
	}
	return found
}

// RemoveGroup removes a group if the group exists. It also removes each [resources.NAME] that only this group has used,
// and returns their names. It fails if the text is not TOML.
func RemoveGroup(text, name string) (edited string, resources []string, err error) {
	group, err := keyAt(text, []string{"groups", name})
	if err != nil {
		return "", nil, err
	}
	return removeUnused(tomltext.Delete(text, "groups", name), tableNames(group.words()...)...)
}
