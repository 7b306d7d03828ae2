package agents

// The extensions that an OCF agent can declare in its meta-data. The last two are also the names of actions.
const (
	ExtensionStorage     = "storage"      // see Metadata.Exclusive
	ExtensionNoRehearsal = "no-rehearsal" // see Metadata.NoRehearsal
	ExtensionDiagnose    = "diagnose"     // see Diagnoser
	ExtensionCopyState   = "copy-state"   // see Replicated
)

// Extensions lists all extensions. Any other word in a declaration is an error.
var Extensions = []string{ExtensionStorage, ExtensionNoRehearsal, ExtensionDiagnose, ExtensionCopyState}
