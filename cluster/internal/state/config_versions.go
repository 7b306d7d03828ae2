package state

import (
	"slices"

	"haven/cluster/api"
)

// The versions are part of the state, so that every node has the same ones, also one that joins later. Every snapshot
// carries them, so they are bounded.
const (
	maxVersions     = 50
	maxVersionBytes = 256 << 10 // the texts of the earlier versions together; the previous one is kept in any case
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
		return api.ConfigVersion{Number: 1, Digest: s.Digest} // the state was stored by a release without versions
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

// changedOnlyOn reports whether a stored version has that digest, and all later ones were applied on the node.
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
