package state

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/config"
)

// The versions of the configuration are part of the state, so that a node that joins later has the same versions as all
// others. Their number and size are limited, because every snapshot contains all versions.
const (
	maxVersions     = 50
	maxVersionBytes = 256 << 10 // the total size of the earlier versions; the previous version is kept in any case
)

// ConfigVersions returns a copy of the stored versions of the configuration, oldest first. The last is the active one.
func (s *State) ConfigVersions() []api.ConfigVersion {
	versions := slices.Clone(s.Versions)
	if len(versions) == 0 {
		versions = []api.ConfigVersion{s.ActiveVersion()}
	}
	versions[len(versions)-1].Text = s.Source
	return versions
}

// ActiveVersion returns the version of the active configuration, without its text.
func (s *State) ActiveVersion() api.ConfigVersion {
	if len(s.Versions) == 0 {
		return api.ConfigVersion{Number: 1, Digest: s.Digest} // New and Public return a state without versions
	}
	return s.Versions[len(s.Versions)-1]
}

// addVersion records that next, which has no text, replaces the active configuration. Source is still the old text.
func (s *State) addVersion(next api.ConfigVersion) {
	earlier := lastN(s.ConfigVersions(), maxVersions-1)
	size := 0
	for _, v := range earlier {
		size += len(v.Text)
	}
	for size > maxVersionBytes && len(earlier) > 1 {
		size -= len(earlier[0].Text)
		earlier = earlier[1:]
	}
	next.Number = s.ActiveVersion().Number + 1
	s.Versions = slices.Concat(earlier, []api.ConfigVersion{next})
}

// changedOnlyOn reports whether a stored version has the digest, and all later versions were submitted on the given
// node.
func (s *State) changedOnlyOn(node, digest string) bool {
	for _, v := range slices.Backward(s.Versions) {
		if v.Digest == digest {
			return true
		}
		if v.Node != node {
			return false
		}
	}
	return false
}

// summarizeChange names what differs between two configurations. Unlike the Changes of a version, the summary has no
// values, because the history is public and a value may be a password.
func summarizeChange(old, next config.Cluster) string {
	parts := changedItems("node", old.Nodes, next.Nodes, func(n config.Node) (string, any) { return n.Name, n })
	sameNodes := len(parts) == 0
	parts = append(parts, changedItems("group", old.Groups, next.Groups, func(g config.Group) (string, any) {
		if !sameNodes {
			g.Nodes = nil // by default a group's nodes change with the cluster's nodes
		}
		return g.Name, g
	})...)

	old.Nodes, next.Nodes = nil, nil
	old.Groups, next.Groups = nil, nil
	if !sameJSON(old, next) {
		parts = append(parts, "changed settings")
	}
	const maxParts = 4
	if len(parts) > maxParts+1 {
		parts = append(parts[:maxParts], fmt.Sprintf("%d more changes", len(parts)-maxParts))
	}
	return cmp.Or(strings.Join(parts, ", "), "only comments, layout or defaults")
}

// changedItems returns a phrase for each item that is added, changed or removed. define returns an item's name and content.
func changedItems[T any](kind string, old, next []T, define func(T) (string, any)) (parts []string) {
	unmatched := map[string]any{}
	for _, item := range old {
		name, content := define(item)
		unmatched[name] = content
	}
	for _, item := range next {
		name, content := define(item)
		was, existed := unmatched[name]
		delete(unmatched, name)
		if !existed {
			parts = append(parts, "added "+kind+" "+name)
		} else if !sameJSON(was, content) {
			parts = append(parts, "changed "+kind+" "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unmatched)) {
		parts = append(parts, "removed "+kind+" "+name)
	}
	return parts
}

// sameJSON compares the stored forms, so that a node that has loaded a snapshot comes to the same result.
func sameJSON(a, b any) bool {
	x, _ := json.Marshal(a) // a configuration is always marshallable
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}
