// Package server serves the API that package control defines, and keeps the journal of notices behind its history.
//
// The server sees the daemon only through the Daemon interface, and never blocks the daemon: Status is a copy, the
// Journal is a ring that readers follow at their own pace, and a stalled reader is disconnected. The user's identity
// comes from the socket (SO_PEERCRED, unix(7)), never from the request.
//
// Unprivileged readers have a second socket, and the status page's port has PublicAPI. Both have only read-only
// routes, are rate-limited, and pass their responses through Redact.
package server
