package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"haven/cluster/api"
	"haven/control/health"
)

// Invitation holds the token and the address that a new machine needs to join: see package invitation.
type Invitation struct {
	Token   string `json:"token"`
	Address string `json:"address"` // of the node that has made it, with its port unless that is the usual one
	Until   int64  `json:"until"`   // Unix milliseconds
}

// Inviter is a Daemon that supports haven invite and haven leave.
type Inviter interface {
	// Invite creates a token for one machine, and invalidates the previous token. With witness, that can only become a witness.
	Invite(ctx context.Context, by string, witness bool) (Invitation, error)
	// Leave asks another node to remove this one from the configuration.
	Leave(ctx context.Context, by string) (api.OrderResult, error)
}

// CheckLeave returns an error if the cluster would not have quorum once the node has left. voters
// are those of the configuration in force.
func CheckLeave(s *api.Status, voters []string, node string) error {
	var online int
	var offline []string
	for _, n := range s.Nodes {
		switch {
		case n.Name == node || !slices.Contains(voters, n.Name):
		case health.Present(n):
			online++
		default:
			offline = append(offline, n.Name)
		}
	}
	// The node keeps its vote for a moment after it has gone, so all voters count.
	if len(offline) == 0 || online > len(voters)/2 {
		return nil
	}
	return &Error{
		Code: api.CodeNoQuorum,
		Text: fmt.Sprintf("without %s the cluster would lose quorum: first bring %s back, or remove it with haven configure apply",
			node, strings.Join(offline, " or ")),
	}
}

func (s *Server) inviter(w http.ResponseWriter) (Inviter, bool) {
	d, ok := s.daemon.(Inviter)
	if !ok {
		writeError(w, http.StatusNotFound, api.CodeUsage, "this daemon does not support invitations")
	}
	return d, ok
}

func (s *Server) invite(w http.ResponseWriter, r *http.Request) {
	if d, ok := s.inviter(w); ok {
		invitation, err := d.Invite(r.Context(), requester(r.Context()), r.FormValue("witness") == "true")
		s.respond(w, invitation, err)
	}
}

func (s *Server) leave(w http.ResponseWriter, r *http.Request) {
	if d, ok := s.inviter(w); ok {
		result, err := d.Leave(r.Context(), requester(r.Context()))
		s.respondToOrder(w, r, result, err, "leave")
	}
}

// Invite asks the daemon for a token that lets one machine join; with witness, only as a witness.
func (c *Client) Invite(ctx context.Context, witness bool) (Invitation, error) {
	return call[Invitation](ctx, c, QueryTimeout, http.MethodPost, "/v1/invitations?witness="+strconv.FormatBool(witness), nil)
}

// Leave asks another node to remove this one from the configuration. The caller must then stop the daemon.
func (c *Client) Leave(ctx context.Context) (api.OrderResult, error) {
	return call[api.OrderResult](ctx, c, OrderTimeout, http.MethodPost, "/v1/leave", nil)
}
