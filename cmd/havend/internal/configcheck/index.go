package configcheck

import (
	"slices"

	"haven/cluster/api"
	"haven/config"
)

// indexedConfig is a configuration in which groups and services are found in constant time.
type indexedConfig struct {
	config.Indexed
	services map[string]string // the first group that has each config.Resource.ServiceKey
}

func indexConfig(c *config.Cluster) indexedConfig {
	x := indexedConfig{Indexed: c.Indexed(), services: map[string]string{}}
	for _, g := range slices.Backward(c.Groups) {
		for i := range g.Resources {
			x.services[g.Resources[i].ServiceKey()] = g.Name
		}
	}
	return x
}

// origin returns the group that has r, a resource of the named group in a new configuration, and the position of r in
// it. ok is false if the resource is new.
func (c indexedConfig) origin(group string, r config.Resource) (from config.Group, position int, ok bool) {
	isSame := func(x config.Resource) bool { return isSameService(x, r) }
	from, _ = c.Group(group)
	if !slices.ContainsFunc(from.Resources, isSame) {
		from, _ = c.Group(c.services[r.ServiceKey()])
	}
	position = slices.IndexFunc(from.Resources, isSame)
	return from, position, position >= 0
}

// change is a new configuration together with the one that it replaces, and the status before it.
type change struct {
	status api.IndexedStatus
	old    indexedConfig
	next   config.Indexed
}

func newChange(s *api.Status, old, next *config.Cluster) change {
	return change{status: s.Indexed(), old: indexConfig(old), next: next.Indexed()}
}
