// Package control defines the API of a node's daemon, which is HTTP and JSON on a unix socket. It has the
// requests and responses, and the Client that the command line uses. Package control/server serves the API.
//
// Routes, all below /v1:
//
//	GET  /v1/status           Report
//	GET  /v1/status/watch     a stream of Report: the present one, then one after each change
//	POST /v1/orders           api.Request in, api.RequestResult out
//	POST /v1/reload           api.RequestResult: the daemon applies its own file; ?force=true
//	GET  /v1/config/versions  []api.ConfigVersion, oldest first
//	DELETE /v1/config/edits   api.RequestResult: this node's file gets the active configuration
//	GET  /v1/history          []Record, oldest first; ?group=NAME, ?limit=N
//	GET  /v1/events           a stream of Record; ?after=SEQ
//	GET  /v1/checks           []api.CheckStatus
//	GET  /v1/what-if          api.RequestResult; ?node=NAME
//	GET  /v1/links            []health.Link
//	GET  /v1/directors        DirectorReport
//	GET  /v1/diagnosis        []Diagnosis, of every node; ?files=yes for a bug report
//	GET  /v1/profiles/KIND    a profile of the daemon, one of ProfileKinds; ?for=30s
//	GET  /v1/config           Configuration
//	POST /v1/config           ApplyRequest in, Applied out: a file for every node
//	GET  /v1/agents           []AgentSummary
//	GET  /v1/agents/NAME      AgentInfo
//	POST /v1/agents/NAME/test AgentCall in, AgentRun out
//	POST /v1/rehearsals       RehearsalRequest in, Rehearsal out
//	POST /v1/database         DatabaseRequest in, DatabaseAnswer out: about this node's server
//	POST /v1/files/copy       FilesRequest in, []FilesCopy out: one step of haven files copy
//	POST /v1/instances        InstanceRequest in, InstanceResult out: one node's part of a rolling reload or restart
//	POST /v1/drbd/volume      VolumeRequest in: one step of haven drbd create, resync or grow
//
// Unprivileged users have a second socket; see ReaderSocket. Like the port of the status page, it has
// only read-only routes, and its responses are redacted.
//
// A stream is text/event-stream (WHATWG HTML, "Server-sent events"), so that
//
//	curl --unix-socket /run/haven/haven.sock http://haven/v1/events
//
// shows it. Every failure is answered with an Error: a status of
// 4xx or 5xx with {"code": …, "text": …}, where code is the exit code
// for the command line.
package control
