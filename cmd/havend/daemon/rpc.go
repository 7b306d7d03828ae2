package daemon

import (
	"maps"

	"haven/cmd/havend/internal/admission"
	"haven/cmd/havend/internal/configcheck"
	"haven/cmd/havend/internal/configurator"
	"haven/cmd/havend/internal/incidents"
	"haven/cmd/havend/internal/instances"
	"haven/cmd/havend/internal/keys"
	"haven/cmd/havend/internal/reporting"
	"haven/cmd/havend/internal/tickle"
	"haven/internal/version"
	"haven/membership/peers"
	"haven/membership/rpc"
	"haven/readiness/diagnosis"
	"haven/readiness/filecompare"
	"haven/readiness/rehearsal/scheduler"
)

// newEndpoint returns the endpoint that serves the calls of the other daemons, and sends its packets with send.
func (s *services) newEndpoint(exits *reporting.PeerExits, send func(to string, packet []byte)) *rpc.Endpoint {
	handlers := maps.Clone(s.relay.handlers)
	admission.MethodLeave.Serve(handlers, s.admission.HandleLeave)
	configcheck.MethodInspect.Serve(handlers, s.checker.HandleInspect)
	configcheck.MethodTry.Serve(handlers, s.checker.HandleTry)
	configurator.MethodRepair.Serve(handlers, s.configurator.HandleRepair)
	diagnosis.MethodDiagnose.Serve(handlers, s.diagnosis.HandleDiagnose)
	diagnosis.MethodFacts.Serve(handlers, s.survey.HandleFacts)
	filecompare.MethodCopyFiles.Serve(handlers, s.files.HandleCopy)
	filecompare.MethodFiles.Serve(handlers, s.files.HandleQuery)
	incidents.MethodIncidents.Serve(handlers, s.incidents.HandleExchange)
	instances.MethodInstances.Serve(handlers, s.instances.HandleInstances)
	keys.MethodKeyIDs.Serve(handlers, s.keys.HandleKeyIDs)
	keys.MethodRotate.Serve(handlers, s.keys.HandleRotate)
	methodIntroduce.Serve(handlers, s.databases.handleIntroduce)
	reporting.MethodEnded.Serve(handlers, exits.HandleEnded)
	scheduler.MethodRehearse.Serve(handlers, s.rehearsals.HandleRehearse)
	tickle.MethodConnections.Serve(handlers, s.connections.HandleUpdate)

	return rpc.New(rpc.Options{
		Node:     s.node.name,
		Version:  version.Number(),
		Send:     send,
		Handlers: handlers,
		// A witness may call these methods. Never add a method that runs, reads or writes anything on a node.
		Open: []string{peers.NameEnded, peers.NameKeyIDs},
	})
}
