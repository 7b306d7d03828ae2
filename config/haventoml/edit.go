package haventoml

import (
	"fmt"

	"haven/config"
	"haven/internal/tomltext"
)

// InitialFile returns the haven.toml of a new one-node cluster. If service (address/bits) is not empty,
// the file has a group for that address.
func InitialFile(cluster, node string, addresses []string, service string) string {
	text := fmt.Sprintf("# All keys: man haven.toml. Change them with haven configure set, or edit this file and run haven configure apply\n"+
		"cluster = %s\n"+
		"rehearse = true # standbys try their services in a sandbox: daily, after a boot, and after changes\n"+
		"\n[nodes]\n%s\n\n[groups]\n",
		tomltext.Quote(cluster), formatNode(config.Node{Name: node, Addresses: addresses, Votes: 1}))
	if service != "" {
		text += "web = " + tomltext.Quote(node+" "+service) + "\n"
	}
	return text
}

// HasKey reports whether the text of a haven.toml sets a key of the top level, even to its default.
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
	if err == nil && len(before.Cluster.Voters()) == 2 && n.Votes > 0 {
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

// WithTiming adds a profile and a deadtime to the result of InitialFile. An empty value is left out. Parse checks the
// values.
func WithTiming(first, profile, deadtime string) string {
	if profile != "" {
		first = tomltext.Set(first, tomltext.Quote(profile), "profile")
	}
	if deadtime != "" {
		first = tomltext.Set(first, tomltext.Quote(deadtime), "deadtime")
	}
	return first
}
