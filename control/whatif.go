package control

import (
	"context"
	"net/http"
	"net/url"

	"haven/cluster/api"
	"haven/control/internal/wire"
)

// WhatIf asks the coordinator what would happen if a node lost power now. A refusal is a RequestResult with that Code.
func (c *Client) WhatIf(ctx context.Context, node string) (api.RequestResult, error) {
	return call[api.RequestResult](ctx, c, wire.RequestTimeout, http.MethodGet, "/v1/what-if?node="+url.QueryEscape(node), nil)
}
