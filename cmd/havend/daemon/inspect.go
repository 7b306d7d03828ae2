package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/startup"
	"haven/config"
	"haven/internal/process"
	"haven/membership/rpc"
)

// inspection is the part of a new configuration that only each node can check for itself.
type inspection struct {
	Addresses map[string][]string `json:"addresses,omitempty"` // by node: those that are new to it
	Groups    []config.Group      `json:"groups,omitempty"`    // new or changed
}

// findings is a node's answer to an inspection.
type findings struct {
	NoAddress string                  `json:"no_address,omitempty"`
	Unmet     []api.MissingDependency `json:"lacks,omitempty"`
}

// inspectLimit bounds the groups of an inspection, in bytes of JSON, because a request is retransmitted until
// it is answered. A dry run checks further groups only on this node.
const inspectLimit = 64 << 10

// inspect has the nodes check a new configuration. missing names those that do not have their new address.
// For a dry run, unmet lists the other nodes' missing prerequisites. A node that does not answer is no reason
// to refuse a change: watchAddresses reports it later.
func (cf *configurator) inspect(
	ctx context.Context, old, next *config.Cluster, diff []config.Change, dryRun bool,
) (missing string, unmet []api.MissingDependency) {
	request := inspection{Addresses: map[string][]string{}}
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
		if !dryRun || size >= inspectLimit {
			break
		}
		if slices.ContainsFunc(diff, func(c config.Change) bool { return c.Group == g.Name }) {
			request.Groups = append(request.Groups, g)
			size += len(asJSON(g))
		}
	}
	if len(request.Addresses)+len(request.Groups) == 0 {
		return "", nil
	}

	replies := cf.peers.callAll(ctx, methodInspect, request.requestFor, cf.handleInspect)
	var texts []string
	for _, node := range slices.Sorted(maps.Keys(replies)) {
		var f findings
		_ = json.Unmarshal([]byte(replies[node].Text), &f) // a refusal is like no answer
		if cf.view.isUntrusted(node) {
			f = request.fromWitness(node, f)
		}
		unmet = append(unmet, f.Unmet...)
		if f.NoAddress != "" {
			texts = append(texts, fmt.Sprintf("%s does not have the address %s", node, f.NoAddress))
		}
	}
	return strings.Join(texts, "; "), unmet
}

// requestFor returns the request for one node. A witness is asked only about its own addresses: groups have passwords.
func (in inspection) requestFor(n api.NodeStatus) (arg string, asked bool) {
	if !n.Witness {
		return asJSON(in), true
	}
	own := in.Addresses[n.Name]
	return asJSON(inspection{Addresses: map[string][]string{n.Name: own}}), len(own) > 0
}

// fromWitness filters a witness's answer. It may object only to its own new addresses.
func (in inspection) fromWitness(name string, f findings) findings {
	reported := strings.Split(f.NoAddress, ", ")
	missing := slices.DeleteFunc(slices.Clone(in.Addresses[name]), func(a string) bool { return !slices.Contains(reported, a) })
	return findings{NoAddress: strings.Join(missing, ", ")}
}

// handleInspect handles methodInspect.
func (cf *configurator) handleInspect(ctx context.Context, r rpc.Request) rpc.Reply {
	var request inspection
	if err := json.Unmarshal([]byte(r.Arg), &request); err != nil {
		return rpc.Reply{Code: int(api.CodeUsage), Text: err.Error()}
	}
	node := cf.self.node
	var f findings
	if !cf.settings.Listen.Address.IsValid() { // otherwise its address in [nodes] is not meant to be its own
		f.NoAddress = missingAddresses(request.Addresses[node])
	}
	for _, g := range request.Groups {
		if r.From == node || !slices.Contains(g.Nodes, node) { // the caller has checked itself when it read the file
			continue
		}
		if text := cf.manager.MissingPrerequisite(ctx, g); text != "" {
			f.Unmet = append(f.Unmet, api.MissingDependency{Group: g.Name, Node: node, Text: text})
		}
	}
	return rpc.Reply{Text: asJSON(f)}
}

func asJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic("havend: requests and replies are always marshallable: " + err.Error())
	}
	return string(b)
}

// watchAddresses tells the core which of its own addresses this machine lacks. The links do not show
// that: a running daemon keeps a former address until it has the new one.
func (d *daemon) watchAddresses(ctx context.Context) {
	reported := ""
	for process.Tick(ctx, time.Second) == nil {
		own, _ := d.view.active.Load().config.Node(d.self.node)
		var needed []string
		for _, at := range d.settings.Listen.BindAddresses(&own, 0) {
			if !at.Addr().IsUnspecified() {
				needed = append(needed, at.Addr().String())
			}
		}
		if missing := missingAddresses(needed); missing != reported {
			reported = missing
			d.inbox.put(protocol.AddressState{Missing: missing})
		}
	}
}

// missingAddresses lists the addresses that are known not to be configured on this machine.
func missingAddresses(addresses []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(addresses), mayHaveAddress), ", ")
}

func mayHaveAddress(text string) bool {
	has, err := startup.HasAddress(text)
	return has || err != nil
}
