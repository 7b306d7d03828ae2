package api

import "haven/config"

func NamesOf(resources []config.Resource) (names []string) {
	for _, r := range resources {
		names = append(names, r.Name)
	}
	return names
}
