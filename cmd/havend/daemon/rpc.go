package daemon

import (
	"haven/internal/version"
	"haven/membership/rpc"
)

// The methods that daemons call on each other. Unless noted, a reply has an api.Code and a message.
const (
	// methodOutdate has the node outdate its copy of the DRBD resource in the argument. The reply's
	// code is an exit code of the fence-peer handler.
	methodOutdate = "outdate"
	// methodVolume has the node observe or change its copy of a DRBD resource. The argument is a volume.Request
	// as JSON, and on success the reply's text a volume.Reply.
	methodVolume = "volume"
	// methodLeave has the node remove the caller from the configuration. The argument is the operator.
	methodLeave = "leave"
	// methodDiagnose has the node diagnose its machine, with the files for a report if the argument is
	// "files". On success the reply's text is a control.Diagnosis as JSON.
	methodDiagnose = "diagnose"
	// methodInspect asks what the node lacks for a new configuration. The argument is an inspection as
	// JSON, and the reply's text its findings.
	methodInspect = "inspect"
	// methodTry has the owner of groups try a change before it is applied. The argument is a trial as JSON, and the
	// reply's text a list of objections.
	methodTry = "try"
	// methodRepair has the node replace its file if that is missing or an earlier configuration.
	methodRepair = "repair"
	// methodEnded reports the caller's fatal error, which is the argument. Unlike after a goodbye, its
	// resources keep running.
	methodEnded = "ended"
	// methodRotate has the machine take a step of a key rotation. The argument is a rotation.Request as JSON,
	// and on success the reply's text a rotation.Answer.
	methodRotate = "rotate"
	// methodKeyIDs asks for the IDs of the keys in use, as JSON. Every member can compute them.
	methodKeyIDs = "key-ids"
)

func (d *daemon) newEndpoint(node string) *rpc.Endpoint {
	return rpc.New(rpc.Options{
		Node:    node,
		Version: version.Number(),
		Send:    func(to string, packet []byte) { d.members.Send(to, packet) },
		// No other method may be added here that runs, reads or writes anything on a node.
		Open: []string{methodEnded, methodKeyIDs},
		Handlers: map[string]rpc.Handler{
			methodOutdate:  d.handleOutdate,
			methodVolume:   d.handleVolume,
			methodLeave:    d.admission.handleLeave,
			methodDiagnose: d.handleDiagnose,
			methodInspect:  d.configurator.handleInspect,
			methodTry:      d.configurator.handleTry,
			methodRepair:   d.configurator.handleRepair,
			methodRotate:   d.keys.handleRotate,
			methodKeyIDs:   d.keys.handleKeyIDs,
			methodEnded:    d.exits.handleEnded,
		},
	})
}
