package replication

// Connection says whether a node's copy of replicated storage may be connected to the other copy. A connection lets the storage
// resync by its own records, which are wrong after a restore.
type Connection string

const (
	// ConnectionUndecided holds until the node has joined the cluster. The agent may bring the copy up, but begins no connection.
	// It leaves an existing one alone.
	ConnectionUndecided Connection = ""
	// ConnectionAllowed is the normal case: the agent keeps the copy connected.
	ConnectionAllowed Connection = "allowed"
	// ConnectionForbidden means that the copies differ in ways that the storage cannot see. The agent disconnects the copy, also
	// in maintenance. The copy may still be started.
	ConnectionForbidden Connection = "forbidden"
	// ConnectionAfterDiscard is ConnectionForbidden for the older of those copies. The agent also discards that copy, so that the
	// next connection resyncs every block, and then reports the copy as blank.
	ConnectionAfterDiscard Connection = "after-discard"
)
