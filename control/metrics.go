package control

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"haven/cluster/api"
)

// maxMetricsSize is the size limit for metrics, in bytes: a director with
// ten thousand servers has about 10 MiB of them.
const maxMetricsSize = 64 << 20

// serveMetrics serves the metrics in Prometheus' text format.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	if s.metrics == nil {
		writeError(w, http.StatusNotFound, api.CodeNoSuch, "this daemon has no metrics")
		return
	}
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(QueryTimeout))
	s.metrics.ServeHTTP(w, r)
}

// Metrics asks for the node's metrics, in Prometheus' text format.
func (c *Client) Metrics(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout+ReadTimeout)
	defer cancel()
	response, err := c.do(ctx, http.MethodGet, "/metrics", nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	b, err := io.ReadAll(io.LimitReader(response.Body, maxMetricsSize))
	if err != nil {
		return "", c.connectionError(ctx, fmt.Errorf("read the answer of havend at %s: %w", c.socket, err))
	}
	return string(b), nil
}
