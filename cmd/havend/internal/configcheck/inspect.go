package configcheck

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"haven/agents"
	"haven/cluster/api"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/membership/peers"
	"haven/problem"
)

// MethodInspect asks what the node is missing for a new configuration.
const MethodInspect peers.Method[Inspection, Findings] = peers.NameInspect

// Inspection is the part of a new configuration that only each node can check for itself.
type Inspection struct {
	Addresses map[string][]string `json:"addresses,omitempty"` // the new addresses of each node
	Groups    []config.Group      `json:"groups,omitempty"`    // new or changed
}

// Findings is a node's answer to an inspection.
type Findings struct {
	NoAddress string `json:"no_address,omitempty"`
	// Problems has the missing prerequisites of the groups, and what the agents expect of their new resources.
	Problems problem.List `json:"problems,omitempty"`
}

// inspectLimit bounds the groups of one request, in bytes of JSON, because a request is retransmitted until the answer
// arrives.
const inspectLimit = 64 << 10

// inspected is what the nodes have found about a new configuration.
type inspected struct {
	objections problem.List // the objections that hold whatever the other nodes have found
	// missing has, by group and node, what the node lacks to run the group, or "". Only new and changed groups are
	// included, and only the nodes that have answered.
	missing map[string]map[string]string
	// obstacles is like missing, but also has the starts that would fail.
	obstacles map[string]map[string]string
	serving   problem.List // the new resources that are in use already
	noOwnData problem.List // the new database servers that are empty, or replicas
	nodesOwn  problem.List // the new virtual IPs that are a node's own address
}

func (found inspected) missingDependencies() (all problem.List) {
	for _, group := range slices.Sorted(maps.Keys(found.missing)) {
		for _, node := range slices.Sorted(maps.Keys(found.missing[group])) {
			if text := found.missing[group][node]; text != "" {
				all = append(all, agents.Lack(group, node, text))
			}
		}
	}
	return all
}

// mayHaveOwnData reports whether a node's server of a group's database may have data that no other server has. That is
// assumed of a server that is stopped, and of a node that has not answered.
func (found inspected) mayHaveOwnData(group, node string) bool {
	return !slices.ContainsFunc(found.noOwnData, func(p problem.Problem) bool { return p.Group == group && p.Node == node })
}

// inspect has the online nodes check a new configuration. If a node does not answer, its periodic inspections report
// later what it is missing.
func (ch *Checker) inspect(ctx context.Context, old, next *config.Cluster, diff []config.Change) inspected {
	found := inspected{missing: map[string]map[string]string{}, obstacles: map[string]map[string]string{}}
	if ch.Witness {
		return found // a witness cannot change the configuration
	}
	for _, request := range inspections(old, next, diff) {
		for _, g := range request.Groups {
			found.missing[g.Name] = map[string]string{}
			found.obstacles[g.Name] = map[string]string{}
		}
		answers := ch.Peers.CallAll(ctx, MethodInspect, request.requestFor, ch.HandleInspect)
		for _, node := range slices.Sorted(maps.Keys(answers)) {
			if answers[node].Err != nil {
				continue // a refusal is like no answer
			}
			f := answers[node].Result
			if ch.Published.IsUntrusted(node) {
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
		found.objections = append(found.objections, problem.Problem{
			Code:     isolates,
			Node:     node,
			Level:    problem.Crit,
			Headline: fmt.Sprintf("%s does not have the address %s, and would be isolated at its next start", node, f.NoAddress),
			Fix:      "correct [nodes], or give the node its new address first",
		})
	}
	byGroup := map[string]problem.List{}
	for _, p := range f.Problems {
		byGroup[p.Group] = append(byGroup[p.Group], p)
	}
	for _, g := range request.Groups {
		if !slices.Contains(g.Nodes, node) {
			continue
		}
		own := byGroup[g.Name]
		missing, _ := agents.First(own, agents.MissingPrerequisite)
		unstartable, _ := agents.First(own, agents.Unstartable)
		found.missing[g.Name][node] = missing.Headline
		found.obstacles[g.Name][node] = cmp.Or(missing.Headline, agents.Describe(unstartable))
		for _, p := range own {
			p.Node = node
			if p.Code == agents.Serving {
				found.serving = append(found.serving, p)
			}
			if p.Code == agents.NoOwnData {
				found.noOwnData = append(found.noOwnData, p)
			}
			if p.Code == agents.NodesOwn {
				found.nodesOwn = append(found.nodesOwn, p)
			}
			if p.Level == problem.Crit {
				p.Cause = fmt.Sprintf("group %s on %s: %s", g.Name, node, cmp.Or(p.Cause, p.Resource))
				found.objections = append(found.objections, p)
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

	changed := map[string]bool{}
	for _, c := range diff {
		changed[c.Group] = true
	}
	size := 0
	for _, g := range next.Groups {
		if !changed[g.Name] {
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
func (in Inspection) requestFor(n api.NodeStatus) (request Inspection, asked bool) {
	if !n.Witness {
		return in, true
	}
	own := in.Addresses[n.Name]
	return Inspection{Addresses: map[string][]string{n.Name: own}}, len(own) > 0
}

// fromWitness filters a witness's answer. A witness may object only to its own new addresses.
func (in Inspection) fromWitness(name string, f Findings) Findings {
	reported := strings.Split(f.NoAddress, ", ")
	missing := slices.DeleteFunc(slices.Clone(in.Addresses[name]), func(a string) bool { return !slices.Contains(reported, a) })
	return Findings{NoAddress: strings.Join(missing, ", ")}
}

// HandleInspect handles MethodInspect.
func (ch *Checker) HandleInspect(ctx context.Context, r peers.Request[Inspection]) (Findings, error) {
	request := r.Arg
	node := ch.Node
	var f Findings
	if !ch.Listen.Address.IsValid() { // with --listen, the address in [nodes] need not be on this machine
		f.NoAddress = startup.MissingAddresses(request.Addresses[node])
	}
	active := indexConfig(&ch.Published.Active().Config)
	status := ch.Published.Status().Indexed()
	for _, g := range request.Groups {
		if !slices.Contains(g.Nodes, node) {
			continue
		}
		if text := ch.Manager.MissingPrerequisite(ctx, g); text != "" {
			f.Problems = append(f.Problems, agents.Lack(g.Name, node, text))
		}
		f.Problems = append(f.Problems, ch.predictStart(ctx, active, status, g)...)
	}
	return f, nil
}

// predictStart returns why the resources of g that are new to this node would not start on this node, or must not be
// added without a confirmation, or at all.
func (ch *Checker) predictStart(ctx context.Context, active indexedConfig, status api.IndexedStatus, g config.Group) (found problem.List) {
	var pending []config.Resource
	for _, r := range g.Resources {
		was, _, isOld := active.origin(g.Name, r)
		isKnown := isOld && slices.Contains(was.Nodes, ch.Node)
		if !isKnown {
			for _, p := range ch.Manager.PredictStart(ctx, g.Name, r, pending) {
				if p.Code == agents.Unstartable {
					p.Headline = r.Name + ": " + p.Headline
				}
				isNodesOwn := p.Code == agents.NodesOwn && !isVirtualIPOf(ch.Node, active.Indexed, r)
				isAboutData := p.Code == agents.Serving || p.Code == agents.NoOwnData
				if p.Code == agents.Unstartable || isAboutData || isNodesOwn || p.Level == problem.Crit {
					found = append(found, p)
				}
			}
		}
		// A running resource is not pending, because the owner already has whatever the resource provides. If that is
		// not enough for a start on the owner, it is not enough on a standby either.
		isRunning := slices.Contains(g.Nodes, activeOwner(status, was.Name))
		if !isKnown || !isRunning {
			pending = append(pending, r)
		}
	}
	return found
}

// isVirtualIPOf reports whether Haven manages the address of r on a node already, perhaps by another definition.
func isVirtualIPOf(node string, active config.Indexed, r config.Resource) bool {
	a, _ := r.ServiceAddress()
	g, _ := active.GroupWithAddress(a)
	return slices.Contains(g.Nodes, node)
}
