package control

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// Invitation holds the token and the address that a new machine needs to join: see package invitation.
type Invitation struct {
	// Token is the token with which one machine can join.
	Token string `json:"token"`
	// Address is the address to give to "haven join". It includes the port unless that is the default.
	Address string `json:"address"`
	// Until is when the token expires, in Unix milliseconds.
	Until int64 `json:"until"`
}

// CheckLeave returns an error if the cluster would not have quorum once the node has left. voters are the voters of the
// active configuration.
func CheckLeave(s *api.Status, voters []string, node string) error {
	var online int
	var offline []string
	for _, n := range s.Nodes {
		switch {
		case n.Name == node || !slices.Contains(voters, n.Name):
		case n.IsPresent():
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
		Text: fmt.Sprintf("without %s the cluster would lose quorum: first bring %s back online, or remove it with haven configure apply",
			node, strings.Join(offline, " or ")),
	}
}

// Invite asks the daemon for a token that lets one machine join; with witness, only as a witness.
func (c *Client) Invite(ctx context.Context, witness bool) (Invitation, error) {
	return call[Invitation](ctx, c, wire.QueryTimeout, http.MethodPost,
		"/v1/invitations?witness="+strconv.FormatBool(witness), nil)
}

// Leave asks another node to remove this node from the configuration. The caller must then stop the daemon.
func (c *Client) Leave(ctx context.Context) (api.RequestResult, error) {
	return call[api.RequestResult](ctx, c, wire.RequestTimeout, http.MethodPost, "/v1/leave", nil)
}
