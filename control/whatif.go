package control

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"

	"haven/cluster/api"
)

// whatIf has a route of its own, so that readers need none for orders.
func (s *Server) whatIf(r *http.Request) (api.OrderResult, error) {
	return s.daemon.Order(r.Context(), api.Order{ID: rand.Text(), Verb: api.OrderWhatIf, Node: r.FormValue("node")})
}

// WhatIf asks the coordinator what would happen if a node lost power now. A refusal is an OrderResult with that Code.
func (c *Client) WhatIf(ctx context.Context, node string) (api.OrderResult, error) {
	return call[api.OrderResult](ctx, c, OrderTimeout, http.MethodGet, "/v1/what-if?node="+url.QueryEscape(node), nil)
}
