package control

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"haven/control/internal/wire"
)

// maxMetricsSize is the size limit for metrics, in bytes: a director with
// ten thousand servers has about 10 MiB of them.
const maxMetricsSize = 64 << 20

// Metrics asks for the node's metrics, in Prometheus' text format.
func (c *Client) Metrics(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.QueryTimeout+wire.ReadTimeout)
	defer cancel()
	response, err := c.do(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(io.LimitReader(response.Body, maxMetricsSize))
	if err != nil {
		return "", c.connectionError(ctx, fmt.Errorf("read the response from havend at %s: %w", c.socket, err))
	}
	return string(b), nil
}
