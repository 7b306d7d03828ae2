package api

import (
	"slices"
	"strings"
)

// ResourceStop is an operator's request that keeps one resource of a group stopped, and with it the later resources.
type ResourceStop struct {
	// Resource is the resource that the operator has named.
	Resource string `json:"resource"`
	// Restart is true if the request ends as soon as the resources have stopped.
	Restart bool `json:"restart,omitempty"`
	// By is the user who has made the request.
	By        string `json:"by"`
	Timestamp int64  `json:"timestamp"`
}

// StoppedBy returns the first resource that an operator has stopped, if that is the given resource or an earlier one.
// Otherwise the result is "". A restart does not count.
func (g GroupStatus) StoppedBy(resource string) string {
	if len(g.ResourceStops) == 0 {
		return ""
	}
	position := slices.IndexFunc(g.Resources, func(r ResourceStatus) bool { return r.Name == resource })
	for _, r := range g.Resources[:position+1] {
		if g.HasStopOf(r.Name) {
			return r.Name
		}
	}
	return ""
}

// HasStopOf reports whether an operator has stopped the resource by its name. A restart does not count.
func (g GroupStatus) HasStopOf(resource string) bool {
	return slices.ContainsFunc(g.ResourceStops, func(stop ResourceStop) bool { return stop.Resource == resource && !stop.Restart })
}

// DescribeForResource returns a request whose verb IsForOneResource in the words of its command, such as "stop web/worker".
func (req *Request) DescribeForResource() string {
	return strings.TrimSuffix(string(req.Verb), "-resource") + " " + req.Group + "/" + req.Resource
}
