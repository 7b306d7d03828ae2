package director

import (
	"net/netip"

	"haven/config"
	"haven/internal/diag"
)

// Event is a change in a director on this node.
type Event struct {
	Kind  EventKind
	Level config.AlertLevel
	// Active is set if this node runs the director's group or, without a group, has the director's address. Every node
	// that checks the servers sees the events; only the active node reports them and runs the hooks.
	Active   bool
	Group    string
	Resource string
	Director string
	Virtual  config.Virtual // zero if the event is about the whole director
	Server   netip.AddrPort // zero if the event is about the whole service
	Text     string         // a sentence
	Output   diag.Output    // of a check, or the error in an ldirectord.cf

	adopted bool // the server was found in the table, and its first result confirms that it is up

	unit unitKey
}

// EventKind identifies the type of an Event.
type EventKind string

// The kinds of events.
const (
	EventServerUp    EventKind = "server-up"
	EventServerDown  EventKind = "server-down"
	EventQuorumUp    EventKind = "quorum-up"
	EventQuorumDown  EventKind = "quorum-down"
	EventFallbackIn  EventKind = "fallback-in"
	EventFallbackOut EventKind = "fallback-out"
	// EventDrifted: an external change to the table was undone.
	EventDrifted EventKind = "drift"
	// EventTrouble means that the table could not be updated, and EventRecovered that updates work again.
	EventTrouble   EventKind = "trouble"
	EventRecovered EventKind = "recovered"
	// EventRefused: a file is invalid, and its previous content stays in force.
	// EventReread: its new content is in force.
	EventRefused EventKind = "file-refused"
	EventReread  EventKind = "file-read"
)
