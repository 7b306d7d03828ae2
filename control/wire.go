package control

import "time"

// Timeouts of a connection.
const (
	readTime  = 5 * time.Second  // to read a request
	writeTime = 5 * time.Second  // to write a response, or one event of a stream
	aliveTime = 10 * time.Second // between keepalives on an idle stream
)

// Timeouts of requests. The server enforces them, and the client waits a little longer.
const (
	queryTime    = 10 * time.Second
	orderTime    = 30 * time.Second               // for the cluster to store an order
	testTime     = 10 * time.Minute               // for an operation run by hand; the agent's own timeout is shorter
	alertTime    = 5*time.Minute + 10*time.Second // the longest timeout of an alert, plus a margin
	databaseTime = 30 * time.Second               // includes the wait for an election in progress
	diagnoseTime = 25 * time.Second               // for all nodes
	outdateTime  = 20 * time.Second               // for another node's DRBD to answer
	rotateTime   = 3 * time.Minute
)

// bodyLimit is the size limit of an ordinary request and of an error response, in bytes.
const bodyLimit = 1 << 20

// group is the Unix group that may use the main socket. Membership is equivalent to root: the API runs programs.
const group = "haven"

// readerGroup is the Unix group of unprivileged readers. They have their own socket with only read-only routes,
// so they can neither give orders nor use up root's connections.
const readerGroup = "haven-read"

// rootAdvice is the part of a permission error that says who may use the whole API.
const rootAdvice = "run this as root. Members of group " + group + " may too, but that makes them root on every node"
