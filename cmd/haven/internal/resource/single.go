package resource

import (
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/cmd/haven/internal/cli"
	"haven/internal/phrase"
)

// resourceVerbs has the verb for one resource, by the verb for a whole group.
var resourceVerbs = map[api.Verb]api.Verb{
	api.RequestStart:   api.RequestStartResource,
	api.RequestStop:    api.RequestStopResource,
	api.RequestRestart: api.RequestRestartResource,
}

// requestsFor returns the requests that apply a verb to the groups and resources which the words name.
func requestsFor(env *cli.Env, s api.Status, verb api.Verb, words []string) ([]api.Request, error) {
	var requests []api.Request
	for _, word := range words {
		req, err := requestFor(env, s, verb, word)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(requests, func(other api.Request) bool { return other.Group == req.Group && other.Resource == req.Resource }) {
			requests = append(requests, req)
		}
	}
	return slices.DeleteFunc(slices.Clone(requests), func(req api.Request) bool { return isImplied(s, req, requests) }), nil
}

// requestFor returns the request for one word.
func requestFor(env *cli.Env, s api.Status, verb api.Verb, word string) (api.Request, error) {
	g, resource, err := cli.FindGroup(s, word)
	if err != nil {
		return api.Request{}, err
	}
	if verb == api.RequestStart && resource == "" && g.HasStopOf(g.Name) {
		resource = g.Name // the group is named after this resource
	}
	if appliesToResource(verb, g, resource) {
		return api.Request{Verb: resourceVerbs[verb], Group: g.Name, Resource: resource}, nil
	}
	if resource == "" && appliesToResource(verb, g, g.Name) && cli.IsNamedAfterMember(g) && !env.JSON {
		fmt.Fprintf(env.Err, "note: %s is a group; to %s only its resource of that name: haven resource %[2]s %s\n",
			g.Name, phrase.Shell(string(verb)), phrase.Shell(g.Name+"/"+g.Name))
	}
	if verb == api.RequestStart && g.Wanted && g.State == api.GroupRunning {
		return api.Request{Verb: verb, Group: g.Name}, nil // nothing else starts, so no note is needed
	}
	g, err = findWholeGroup(env, s, word)
	return api.Request{Verb: verb, Group: g.Name}, err
}

// appliesToResource reports whether a verb that names a resource leaves the earlier resources of the group alone. All other
// resources depend on the first, so that one stands for its group.
func appliesToResource(verb api.Verb, g api.GroupStatus, resource string) bool {
	if verb == api.RequestStart {
		return g.StoppedBy(resource) != ""
	}
	return resourceVerbs[verb] != "" && positionOf(g, resource) > 0
}

// isImplied reports whether another of the requests already stops or restarts the resource of req. One command for a whole
// group is then undone by one start, and no resource restarts twice.
func isImplied(s api.Status, req api.Request, requests []api.Request) bool {
	if req.Resource == "" || req.Verb == api.RequestStartResource {
		return false
	}
	g, _ := s.FindGroup(req.Group)
	return slices.ContainsFunc(requests, func(other api.Request) bool {
		restartsEarlier := req.Verb == api.RequestRestartResource && positionOf(g, other.Resource) < positionOf(g, req.Resource)
		return other.Group == req.Group && (other.Resource == "" || restartsEarlier)
	})
}

// positionOf returns the index of a resource in its group, or -1.
func positionOf(g api.GroupStatus, resource string) int {
	return slices.IndexFunc(g.Resources, func(r api.ResourceStatus) bool { return r.Name == resource })
}
