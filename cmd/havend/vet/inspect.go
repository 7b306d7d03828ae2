package vet

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cmd/havend/peers"
	"haven/cmd/havend/startup"
	"haven/config"
	"haven/membership/rpc"
)

// Inspection is the part of a new configuration that only each node can check for itself.
type Inspection struct {
	Addresses map[string][]string `json:"addresses,omitempty"` // by node: those that are new to it
	Groups    []config.Group      `json:"groups,omitempty"`    // new or changed
}

// Findings is a node's answer to an inspection.
type Findings struct {
	NoAddress string                  `json:"no_address,omitempty"`
	Unmet     []api.MissingDependency `json:"missing_dependencies,omitempty"`
	// Unstartable has, by group, why the start of a new resource would fail although nothing is missing.
	Unstartable map[string]string `json:"unstartable,omitempty"`
	// Unidentified has, by group, why Haven cannot identify the running server of a database that is new to the node.
	Unidentified map[string]string `json:"unidentified,omitempty"`
}

// inspectLimit bounds the groups of one request, in bytes of JSON, because it is retransmitted until it is answered.
const inspectLimit = 64 << 10

// inspected is what the nodes have found about a new configuration.
type inspected struct {
	noAddress []string // a sentence for each node that does not have its new address
	// missing has, by group and node, what is missing there to run the group, or "". Only new and changed groups are
	// in it, and only the nodes that have answered.
	missing map[string]map[string]string
	// obstacles is like missing, but also has the starts that would fail.
	obstacles map[string]map[string]string
	// unidentified has a sentence for each running database server that Haven cannot identify.
	unidentified []string
}

func (found inspected) missingDependencies() (all []api.MissingDependency) {
	for _, group := range slices.Sorted(maps.Keys(found.missing)) {
		for _, node := range slices.Sorted(maps.Keys(found.missing[group])) {
			if text := found.missing[group][node]; text != "" {
				all = append(all, api.MissingDependency{Group: group, Node: node, Text: text})
			}
		}
	}
	return all
}

// inspect has the online nodes check a new configuration. If one does not answer, its periodic
// inspections report later what it is missing.
func (v *Vetter) inspect(ctx context.Context, old, next *config.Cluster, diff []config.Change) inspected {
	found := inspected{missing: map[string]map[string]string{}, obstacles: map[string]map[string]string{}}
	if v.Witness {
		return found // it cannot change anything
	}
	for _, request := range inspections(old, next, diff) {
		for _, g := range request.Groups {
			found.missing[g.Name] = map[string]string{}
			found.obstacles[g.Name] = map[string]string{}
		}
		replies := v.Peers.CallAll(ctx, peers.MethodInspect, request.requestFor, v.HandleInspect)
		for _, node := range slices.Sorted(maps.Keys(replies)) {
			var f Findings
			if json.Unmarshal([]byte(replies[node].Text), &f) != nil {
				continue // a refusal is like no answer
			}
			if v.View.IsUntrusted(node) {
				f = request.fromWitness(node, f)
			}
			found.add(node, request, f)
		}
	}
	return found
}

// add records a node's answer to a request.
func (found *inspected) add(node string, request Inspection, f Findings) {
	if f.NoAddress != "" {
		found.noAddress = append(found.noAddress, fmt.Sprintf("%s does not have the address %s", node, f.NoAddress))
	}
	unmet := map[string]string{}
	for _, x := range f.Unmet {
		unmet[x.Group] = x.Text
	}
	for _, g := range request.Groups {
		if slices.Contains(g.Nodes, node) {
			found.missing[g.Name][node] = unmet[g.Name]
			found.obstacles[g.Name][node] = cmp.Or(unmet[g.Name], f.Unstartable[g.Name])
			if text := f.Unidentified[g.Name]; text != "" {
				found.unidentified = append(found.unidentified, fmt.Sprintf("group %s on %s: %s", g.Name, node, text))
			}
		}
	}
}

// inspections returns the requests that cover what is new in next: none if nothing is, and usually one.
func inspections(old, next *config.Cluster, diff []config.Change) (all []Inspection) {
	request := Inspection{Addresses: map[string][]string{}}
	for _, n := range next.Nodes {
		was, member := old.Node(n.Name)
		for _, a := range n.Addresses {
			if member && !n.NAT && !slices.Contains(was.Addresses, a) {
				request.Addresses[n.Name] = append(request.Addresses[n.Name], a)
			}
		}
	}

	size := 0
	for _, g := range next.Groups {
		if !slices.ContainsFunc(diff, func(c config.Change) bool { return c.Group == g.Name }) {
			continue
		}
		if size >= inspectLimit {
			all = append(all, request)
			request = Inspection{}
			size = 0
		}
		request.Groups = append(request.Groups, g)
		size += len(peers.JSON(g))
	}
	if len(request.Addresses)+len(request.Groups) > 0 {
		all = append(all, request)
	}
	return all
}

// requestFor returns the request for one node. A witness is asked only about its own addresses: groups have passwords.
func (in Inspection) requestFor(n api.NodeStatus) (arg string, asked bool) {
	if !n.Witness {
		return peers.JSON(in), true
	}
	own := in.Addresses[n.Name]
	return peers.JSON(Inspection{Addresses: map[string][]string{n.Name: own}}), len(own) > 0
}

// fromWitness filters a witness's answer. It may object only to its own new addresses.
func (in Inspection) fromWitness(name string, f Findings) Findings {
	reported := strings.Split(f.NoAddress, ", ")
	missing := slices.DeleteFunc(slices.Clone(in.Addresses[name]), func(a string) bool { return !slices.Contains(reported, a) })
	return Findings{NoAddress: strings.Join(missing, ", ")}
}

// HandleInspect handles peers.MethodInspect.
func (v *Vetter) HandleInspect(ctx context.Context, r rpc.Request) rpc.Reply {
	var request Inspection
	if err := json.Unmarshal([]byte(r.Arg), &request); err != nil {
		return rpc.Reply{Code: int(api.CodeUsage), Text: err.Error()}
	}
	node := v.Node
	f := Findings{Unstartable: map[string]string{}, Unidentified: map[string]string{}}
	if !v.Listen.Address.IsValid() { // otherwise its address in [nodes] is not meant to be its own
		f.NoAddress = startup.MissingAddresses(request.Addresses[node])
	}
	for _, g := range request.Groups {
		if !slices.Contains(g.Nodes, node) {
			continue
		}
		if text := v.Manager.MissingPrerequisite(ctx, g); text != "" {
			f.Unmet = append(f.Unmet, api.MissingDependency{Group: g.Name, Node: node, Text: text})
			if text := v.whyDatabaseRefused(ctx, g); text != "" {
				f.Unidentified[g.Name] = text
			}
		} else if text := v.predictStart(g); text != "" {
			f.Unstartable[g.Name] = text
		}
	}
	return rpc.Reply{Text: peers.JSON(f)}
}

// whyDatabaseRefused returns why the database of g cannot be added on this node, or "".
func (v *Vetter) whyDatabaseRefused(ctx context.Context, g config.Group) string {
	r, hasDatabase := g.Database()
	was, _ := v.View.Active().Config.Group(g.Name)
	if !hasDatabase || slices.Contains(was.Nodes, v.Node) && hasService(was, r) {
		return ""
	}
	return v.WhyDatabaseRefused(ctx, r)
}

// predictStart returns why a resource of g that is new to this node would not start here, or "".
func (v *Vetter) predictStart(g config.Group) string {
	was, _ := v.View.Active().Config.Group(g.Name)
	// What the running resources provide, the owner has already. If that is not enough there, it is not on a standby either.
	status := v.View.Status()
	isRunning := status != nil && slices.Contains(g.Nodes, activeOwner(status, g.Name))
	var pending []config.Resource
	for _, r := range g.Resources {
		isKnown := slices.Contains(was.Nodes, v.Node) && hasService(was, r)
		if !isKnown {
			if text := v.Manager.PredictStart(r, pending); text != "" {
				return r.Name + ": " + text
			}
		}
		if !isKnown || !isRunning {
			pending = append(pending, r)
		}
	}
	return ""
}
