package peers

// The names of the methods that daemons call on each other. The Method with each name says what it does.
const (
	NameConnections = "connections"
	NameCopyFiles   = "copy-files"
	NameDiagnose    = "diagnose"
	NameEnded       = "ended"
	NameFacts       = "facts"
	NameFiles       = "files"
	NameIncidents   = "incidents"
	NameInspect     = "inspect"
	NameInstances   = "instances"
	NameIntroduce   = "introduce"
	NameKeyIDs      = "key-ids"
	NameLeave       = "leave"
	NameRehearse    = "rehearse"
	NameRepair      = "repair"
	NameRotate      = "rotate"
	NameTry         = "try"
	NameVolume      = "volume"
)
