package control

import (
	"context"
	"net/http"
	"net/url"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// WhatIf asks the coordinator what would happen if a node lost power now. A refusal is an OrderResult with that Code.
func (c *Client) WhatIf(ctx context.Context, node string) (api.OrderResult, error) {
	return call[api.OrderResult](ctx, c, wire.OrderTimeout, http.MethodGet, "/v1/what-if?node="+url.QueryEscape(node), nil)
}
