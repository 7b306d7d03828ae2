// Package api has the values that the cluster exchanges with operators and their tools: a [Request] and its
// [RequestResult], the [Status], and each [Notice] of the history. A request that stays in force until it is undone, such
// as a standby, is called an override.
//
// Their JSON form is part of the control API, and many of them are also stored in the log or sent between nodes.
// So JSON names and the values of constants must not change. The package makes no decisions, and clients can
// import it without the core.
//
// Text that quotes an agent may contain a password, and belongs in a field of type [Output].
package api
