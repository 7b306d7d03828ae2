package haventoml

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/config"
	"haven/config/internal/tomltext"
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
	if e, ok := tomltext.Find(text, "nodes", n.Name); !ok || e.Header {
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
	if _, isTable := tomltext.Find(text, "groups", name, "line"); isTable {
		return tomltext.Set(text, tomltext.Quote(line), "groups", name, "line")
	}
	return tomltext.Set(text, tomltext.Quote(line), "groups", name)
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
	lines := ""
	if profile != "" {
		lines += "profile = " + tomltext.Quote(profile) + "\n"
	}
	if deadtime != "" {
		lines += "deadtime = " + tomltext.Quote(deadtime) + "\n"
	}
	return strings.Replace(first, "\n[nodes]\n", lines+"\n[nodes]\n", 1)
}
