package peers

// The methods that daemons call on each other. Unless noted, a reply has an api.Code and a message.
const (
	// MethodVolume has the node observe or change its copy of a DRBD resource. The argument is a volume.Request
	// as JSON, and on success the reply's text a volume.Reply.
	MethodVolume = "volume"
	// MethodLeave has the node remove the caller from the configuration. The argument is the operator.
	MethodLeave = "leave"
	// MethodDiagnose has the node diagnose its machine, with the files for a report if the argument is
	// "files". On success the reply's text is a control.Diagnosis as JSON.
	MethodDiagnose = "diagnose"
	// MethodFacts asks for the facts of the node's newest survey. The reply's text is a map in JSON, or null.
	MethodFacts = "facts"
	// MethodFiles asks about the files of groups. The argument has a query for each as JSON, and the reply's text the
	// answers: see package filecompare.
	MethodFiles = "files"
	// MethodCopyFiles has the node fetch a group's files. The argument is a control.FilesRequest as JSON, and on success
	// the reply's text a control.FilesCopy.
	MethodCopyFiles = "copy-files"
	// MethodInstances has the node reload or restart services that run on all nodes. The argument is a
	// control.InstanceRequest as JSON, and on success the reply's text a control.InstanceResult.
	MethodInstances = "instances"
	// MethodInspect asks what the node is missing for a new configuration. The argument is a configcheck.Inspection as
	// JSON, and the reply's text its configcheck.Findings.
	MethodInspect = "inspect"
	// MethodTry has the owner of groups try a change before it is applied. The argument is a trial as JSON, and the
	// reply's text a list of objections.
	MethodTry = "try"
	// MethodRehearse has the node rehearse a group. The argument is a control.RehearsalRequest as JSON, and on success
	// the reply's text a control.Rehearsal.
	MethodRehearse = "rehearse"
	// MethodRepair has the node replace its file if the file is missing or an earlier configuration.
	MethodRepair = "repair"
	// MethodIncidents exchanges what has been alerted. The argument and the reply's text are lists of health.Incident
	// as JSON.
	MethodIncidents = "incidents"
	// MethodConnections reports a change of the TCP connections to the caller's virtual IPs: see package tickle. The
	// argument has the addresses of clients, so the method is never called on a witness.
	MethodConnections = "connections"
	// MethodIntroduce exchanges the certificates of two database servers: see database.Agent.HandleIntroduction.
	MethodIntroduce = "introduce"
	// MethodEnded reports the caller's fatal error, which is the argument. Unlike after a goodbye, the caller's
	// resources keep running.
	MethodEnded = "ended"
	// MethodRotate has the machine take a step of a key rotation. The argument is a rotation.Request as JSON,
	// and on success the reply's text a rotation.Answer.
	MethodRotate = "rotate"
	// MethodKeyIDs asks for the IDs of the keys in use, as JSON. Every member can compute them.
	MethodKeyIDs = "key-ids"
)
