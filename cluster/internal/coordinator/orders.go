package coordinator

import "haven/config"

// immutableChange returns why a running cluster cannot take the next configuration, or "".
func immutableChange(old, next *config.Cluster) string {
	what := ""
	switch {
	case old.Name != next.Name:
		what = "the cluster's name"
	case old.Port != next.Port:
		what = "port"
	default:
		return ""
	}
	return what + " cannot be changed while the cluster runs: nothing has been changed"
}
