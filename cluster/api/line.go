package api

import "haven/config"

// NamesOf returns the names of the resources, as a Transition lists them.
func NamesOf(resources []config.Resource) (names []string) {
	for _, r := range resources {
		names = append(names, r.Name)
	}
	return names
}
