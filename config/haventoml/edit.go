package haventoml

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/tomltext"
	"haven/config/redact"
)

// InitialFile returns the haven.toml of a new one-node cluster. If service (address/bits) is not empty,
// the file has a group for that address.
func InitialFile(cluster, node string, addresses []string, service string) string {
	text := fmt.Sprintf("# All keys: man haven.toml. To make changes, edit this file on any one node, then run there: haven configure apply\n"+
		"cluster = %s\n"+
		"rehearse = true # standbys try their services in a sandbox: daily, after a boot, and after changes\n"+
		"\n[nodes]\n%s\n\n[groups]\n",
		tomltext.Quote(cluster), formatNode(config.Node{Name: node, Addresses: addresses, Votes: 1}))
	if service != "" {
		text += "web = " + tomltext.Quote(node+" "+service) + "\n"
	}
	return text
}

// HasKey reports whether the text of a haven.toml sets a key of the top level, be it to its default.
func HasKey(text, key string) bool {
	_, ok := tomltext.Find(text, key)
	return ok
}

// AddNode adds a line to [nodes] in the text of a haven.toml. If that is the third voter, it removes the keys
// for a pair from [quorum]. It fails if the name is taken or the result is invalid.
func AddNode(text string, n config.Node) (string, error) {
	if _, ok := tomltext.Find(text, "nodes", n.Name); ok {
		return "", fmt.Errorf("[nodes] already contains %s", n.Name)
	}
	before, err := Parse("haven.toml", []byte(text))
	if err == nil && len(before.Cluster.Voters()) == 2 && n.Votes > 0 && before.Cluster.TwoNode.ContinuesAlone() {
		text = tomltext.Delete(text, "quorum", "two_node")
		text = tomltext.Delete(text, "quorum", "boot_alone")
	}
	return verifyEdit(tomltext.Set(text, formatNode(n).value, "nodes", n.Name))
}

// RewriteNode replaces the line of a node in the text of a haven.toml, and keeps its place and
// its comment. It fails if there is no such line or the result is invalid.
func RewriteNode(text string, n config.Node) (string, error) {
	if tomltext.Value(text, "nodes", n.Name) == "" {
		return "", fmt.Errorf("[nodes] has no line for %s: edit the file manually and apply it", n.Name)
	}
	return verifyEdit(tomltext.Set(text, formatNode(n).value, "nodes", n.Name))
}

// RemoveNode removes a node from the text of a haven.toml. It fails if there is none or the result is invalid.
func RemoveNode(text, name string) (string, error) {
	if _, ok := tomltext.Find(text, "nodes", name); !ok {
		return "", fmt.Errorf("[nodes] does not contain %s", name)
	}
	return verifyEdit(tomltext.Delete(text, "nodes", name))
}

func verifyEdit(text string) (string, error) {
	if _, err := Parse("haven.toml", []byte(text)); err != nil {
		return "", err
	}
	return text, nil
}

// SetGroup adds a group to the text of a valid haven.toml, or replaces its line and keeps its other keys.
// Parse checks the result.
func SetGroup(text, name, line string) string {
	k, err := keyAt(text, []string{"groups", name, "line"})
	if err != nil || k.has(line) {
		return text
	}
	isWrapped := strings.Contains(fmt.Sprint(k.written), "\n")
	if isWrapped && !tomltext.Fits(line) {
		return tomltext.Set(text, tomltext.QuoteWords(line), k.place...)
	}
	return k.write(text, line)
}

// A Position is a place in a group's line: before or after a resource, given by its word or name. The zero value is the end.
type Position struct{ Before, After string }

// AddResource adds a word to a group's line. If the line has it elsewhere than at says, it is moved.
// It fails if there is no such group or position.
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
		return "", fmt.Errorf("group %s has no other resource %s; see haven configure get groups.%[1]s.line", group, neighbor)
	case at.Before != "":
		index = min(index, found[0])
	default:
		index = max(present, found[len(found)-1]+1)
	}
	return SetGroup(text, group, strings.Join(slices.Insert(words, index, word), " ")), nil
}

// RemoveResource removes a resource, given by its word or name, from a group's line if it is there. Its [resources.NAME]
// stays if that has an agent or is still used. It fails if there is no such group, or several resources have the name.
func RemoveResource(text, group, name string) (string, error) {
	words, err := wordsOf(text, group)
	found := findResource(words, name)
	if len(found) == 0 {
		return text, err
	}
	if len(found) > 1 {
		return "", fmt.Errorf("group %s has %s more than once: give its whole word from haven configure get groups.%[1]s.line", group, name)
	}
	word := words[found[0]]
	text = SetGroup(text, group, strings.Join(slices.Delete(words, found[0], found[0]+1), " "))

	groups, err := keyAt(text, []string{"groups"})
	isUsed := slices.ContainsFunc(groups.children(), func(g Key) bool { return slices.Contains(g.words(), word) })
	if !isUsed && tomltext.Value(text, "resources", word, "agent") == "" {
		text = tomltext.Delete(text, "resources", word) // Parse would take it for a typo
	}
	return text, err
}

// wordsOf returns the words of a group's line. The first has the preferred nodes.
func wordsOf(text, group string) ([]string, error) {
	k, err := keyAt(text, []string{"groups", group})
	if err == nil && len(k.words()) == 0 {
		err = fmt.Errorf(`there is no group %s; to add it: haven configure group %[1]s "NODE RESOURCE…"`, group)
	}
	return k.words(), err
}

func (k Key) words() []string {
	line, _ := k.table()["line"].(string)
	return strings.Fields(line)
}

// findResource returns the index of a word in a line, or else those of the words with that agent or address.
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

// RemoveGroup removes a group from text, the haven.toml of c. It also removes each [resources.NAME] that only this
// group has used, and returns their names. Parse checks the result.
func RemoveGroup(text string, c *config.Cluster, name string) (edited string, resources []string) {
	group, _ := c.Group(name)
	for _, word := range group.ResourceWords() {
		shared := slices.ContainsFunc(c.Groups, func(g config.Group) bool {
			return g.Name != name && slices.Contains(g.ResourceWords(), word)
		})
		if without := tomltext.Delete(text, "resources", word); !shared && without != text {
			text = without
			resources = append(resources, word)
		}
	}
	return tomltext.Delete(text, "groups", name), resources
}

// RequireWatchdog makes the watchdog required in the text of a valid haven.toml. A timeout in the text stays.
func RequireWatchdog(text string, timeout time.Duration) string {
	if _, ok := tomltext.Find(text, "watchdog", "mode"); ok {
		text = tomltext.Set(text, tomltext.Quote(string(config.WatchdogRequired)), "watchdog", "mode")
	}
	if _, ok := tomltext.Find(text, "watchdog", "timeout"); ok {
		return text
	}
	return tomltext.Set(text, quoteDuration(timeout), "watchdog", "timeout")
}

// WithTiming adds a profile and a deadtime to the result of InitialFile. An empty one is left out.
// Parse checks them.
func WithTiming(first, profile, deadtime string) string {
	if profile != "" {
		first = tomltext.Set(first, tomltext.Quote(profile), "profile")
	}
	if deadtime != "" {
		first = tomltext.Set(first, tomltext.Quote(deadtime), "deadtime")
	}
	return first
}

// ChangedLines returns the lines that differ between two texts, each after "- " or "+ ", below the headers of their tables.
// It hides the secrets of c, and whatever looks like one.
func ChangedLines(before, after string, c *config.Cluster) []string {
	censor := redact.Censor(c)
	return tomltext.Diff(before, after, func(line string) string { return redact.MaskLine(censor(line)) })
}
