package step

import (
	"maps"
	"slices"
)

// SortedKeys returns the keys in order. The core is deterministic, so no effect may depend on the order of a map.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
