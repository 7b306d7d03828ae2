package servicefiles

import (
	"path"
	"slices"
	"strings"

	"haven/internal/phrase"
)

// derivedSuffixes end the names of lookup tables that are built from a text file, as by postmap(1). Their bytes differ
// on each node, and their format may too, so only their sources are compared and copied.
var derivedSuffixes = []string{".db", ".lmdb", ".cdb"}

// sourceOf returns the file from which a file of this name would be derived, or "".
func sourceOf(name string) string {
	suffix := path.Ext(name)
	if !slices.Contains(derivedSuffixes, suffix) {
		return ""
	}
	return strings.TrimSuffix(name, suffix)
}

// relativesOf returns the possible source of a file, or the files that may be derived from that file.
func relativesOf(name string) (paths []string) {
	if source := sourceOf(name); source != "" {
		return []string{source}
	}
	for _, suffix := range derivedSuffixes {
		paths = append(paths, name+suffix)
	}
	return paths
}

// rebuildStep tells an operator to rebuild a derived file on a node.
func rebuildStep(name, node string) string {
	source := sourceOf(name)
	step := "rebuild " + name + " on " + node
	switch {
	case source == "/etc/aliases":
		return step + "; run on that node: newaliases"
	case strings.HasPrefix(source, "/etc/postfix") && path.Base(source) == "aliases":
		return step + "; run on that node: postalias " + phrase.Shell(source)
	case strings.HasPrefix(source, "/etc/postfix") && path.Ext(name) == ".db":
		return step + "; run on that node: postmap " + phrase.Shell(source)
	case strings.HasPrefix(source, "/etc/postfix"):
		return step + "; run on that node: postmap " + phrase.Shell(path.Ext(name)[1:]+":"+source)
	}
	return step + " from " + source
}
