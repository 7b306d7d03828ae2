package haventoml

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/config/internal/tomltext"
)

// InitialFile returns the haven.toml of a new one-node cluster. If service (address/bits) is not empty,
// the file has a group for that address.
func InitialFile(cluster, node string, addresses []string, service string) string {
	text := fmt.Sprintf("# Every key: man haven.toml. Change a copy of this file, then: haven configure apply FILE\ncluster = %s\n\n[nodes]\n%s\n\n[groups]\n",
		tomltext.Quote(cluster), formatNode(config.Node{Name: node, Addresses: addresses, Votes: 1}))
	if service != "" {
		text += "web = " + tomltext.Quote(node+" "+service) + "\n"
	}
	return text
}

// AddNode adds a line to [nodes] in the text of a haven.toml and leaves the rest unchanged. It
// fails if [nodes] has another layout or the result is invalid.
func AddNode(text string, n config.Node) (string, error) {
	doc := newDocument("", text)
	end := -1
	for _, e := range doc.entries {
		if len(e.Path) == 2 && e.Path[0] == "nodes" && e.Parts == 1 && !e.Header {
			end = e.Value.End
		}
	}
	if end < 0 {
		return "", fmt.Errorf("there is no [nodes] with a line for each node: add %s by hand and apply the file", n.Name)
	}
	if i := strings.IndexByte(text[end:], '\n'); i >= 0 {
		end += i
	} else {
		end = len(text)
	}
	return verifyEdit(text[:end]+"\n"+formatNode(n).String()+text[end:], n.Name, true)
}

// RewriteNode replaces the definition of a node in the text of a haven.toml, and keeps its place and
// its comment. It fails like AddNode.
func RewriteNode(text string, n config.Node) (string, error) {
	e, ok := nodeEntry(text, n.Name)
	if !ok {
		return "", fmt.Errorf("there is no [nodes] with a line for %s: change it by hand and apply the file", n.Name)
	}
	return verifyEdit(text[:e.Value.Begin]+formatNode(n).value+text[e.Value.End:], n.Name, true)
}

// nodeEntry finds a node's line in [nodes].
func nodeEntry(text, name string) (tomltext.Entry, bool) {
	for _, e := range newDocument("", text).entries {
		if slices.Equal(e.Path, []string{"nodes", name}) && e.Parts == 1 && !e.Header {
			return e, true
		}
	}
	return tomltext.Entry{}, false
}

// RemoveNode removes a node's line from the text of a haven.toml. It fails like AddNode.
func RemoveNode(text, name string) (string, error) {
	e, ok := nodeEntry(text, name)
	if !ok {
		return "", fmt.Errorf("there is no [nodes] with a line for %s: remove it by hand and apply the file", name)
	}
	begin := strings.LastIndexByte(text[:e.Key.Begin], '\n') + 1
	end := e.Value.End
	if j := strings.IndexByte(text[end:], '\n'); j >= 0 {
		end += j + 1
	} else {
		end = len(text)
	}
	return verifyEdit(text[:begin]+text[end:], name, false)
}

// verifyEdit parses the edited text and verifies that the node is present or absent.
func verifyEdit(text, node string, wantPresent bool) (string, error) {
	loaded, err := Parse("haven.toml", []byte(text))
	if err != nil {
		return "", err
	}
	if _, ok := loaded.Cluster.Node(node); ok != wantPresent {
		return "",
			fmt.Errorf("[nodes] has a layout that cannot be edited automatically: do it by hand for %s, and apply the file",
				node)
	}
	return text, nil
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
