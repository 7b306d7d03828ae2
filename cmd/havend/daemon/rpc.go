package daemon

import (
	"maps"

	"haven/internal/version"
	"haven/membership/peers"
	"haven/membership/rpc"
)

func (d *daemon) newEndpoint(node string) *rpc.Endpoint {
	options := rpc.Options{
		Node:    node,
		Version: version.Number(),
		Send:    func(to string, packet []byte) { d.members.Send(to, packet) },
		// A witness may call these methods. Never add a method that runs, reads or writes anything on a node.
		Open: []string{peers.MethodEnded, peers.MethodKeyIDs},
		Handlers: map[string]rpc.Handler{
			peers.MethodLeave:       d.admission.handleLeave,
			peers.MethodDiagnose:    d.handleDiagnose,
			peers.MethodFacts:       d.survey.handleFacts,
			peers.MethodFiles:       d.files.HandleQuery,
			peers.MethodCopyFiles:   d.files.HandleCopy,
			peers.MethodInstances:   d.instances.HandleInstances,
			peers.MethodInspect:     d.checker.HandleInspect,
			peers.MethodTry:         d.checker.HandleTry,
			peers.MethodRehearse:    d.rehearsals.HandleRehearse,
			peers.MethodRepair:      d.configurator.handleRepair,
			peers.MethodRotate:      d.keys.HandleRotate,
			peers.MethodKeyIDs:      d.keys.HandleKeyIDs,
			peers.MethodIncidents:   d.incidents.HandleExchange,
			peers.MethodConnections: d.connections.HandleUpdate,
			peers.MethodIntroduce:   d.handleIntroduce,
			peers.MethodEnded:       d.exits.handleEnded,
		},
	}
	maps.Copy(options.Handlers, d.agentCalls)
	return rpc.New(options)
}
