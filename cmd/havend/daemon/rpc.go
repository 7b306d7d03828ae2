package daemon

import (
	"maps"

	"haven/cmd/havend/internal/reporting"
	"haven/internal/version"
	"haven/membership/peers"
	"haven/membership/rpc"
)

// newEndpoint returns the endpoint that serves the calls of the other daemons, and sends its packets with send.
func (s *services) newEndpoint(exits *reporting.PeerExits, send func(to string, packet []byte)) *rpc.Endpoint {
	options := rpc.Options{
		Node:    s.node.name,
		Version: version.Number(),
		Send:    send,
		// A witness may call these methods. Never add a method that runs, reads or writes anything on a node.
		Open: []string{peers.MethodEnded, peers.MethodKeyIDs},
		Handlers: map[string]rpc.Handler{
			peers.MethodLeave:       s.admission.HandleLeave,
			peers.MethodDiagnose:    s.diagnosis.HandleDiagnose,
			peers.MethodFacts:       s.survey.HandleFacts,
			peers.MethodFiles:       s.files.HandleQuery,
			peers.MethodCopyFiles:   s.files.HandleCopy,
			peers.MethodInstances:   s.instances.HandleInstances,
			peers.MethodInspect:     s.checker.HandleInspect,
			peers.MethodTry:         s.checker.HandleTry,
			peers.MethodRehearse:    s.rehearsals.HandleRehearse,
			peers.MethodRepair:      s.configurator.HandleRepair,
			peers.MethodRotate:      s.keys.HandleRotate,
			peers.MethodKeyIDs:      s.keys.HandleKeyIDs,
			peers.MethodIncidents:   s.incidents.HandleExchange,
			peers.MethodConnections: s.connections.HandleUpdate,
			peers.MethodIntroduce:   s.databases.handleIntroduce,
			peers.MethodEnded:       exits.HandleEnded,
		},
	}
	maps.Copy(options.Handlers, s.relay.handlers)
	return rpc.New(options)
}
