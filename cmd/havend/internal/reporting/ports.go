package reporting

import (
	"fmt"
	"slices"

	"haven/cmd/havend/internal/eventloop"
	"haven/config"
	"haven/control/server"
	"haven/problem"
)

var cannotListen = problem.Declare("cannot-listen", problem.Kind{
	Meaning: "A node cannot open the port for its metrics or its status page.",
	Advice: "Run `ss -ltnp` on the node to see whether another process uses the port. Stop that process, or configure another " +
		"address or port.",
})

// Ports are the TCP ports of the metrics and of the status page. They are safe for concurrent use.
type Ports struct {
	Metrics, Page *server.Port
	// Address returns the address to listen at instead of a configured one, or "" for none.
	Address func(configured string) string
}

// Configure moves the ports to the addresses in c.
func (p *Ports) Configure(c *config.Cluster) {
	p.Metrics.Configure(p.Address(c.Metrics))
	p.Page.Configure(p.Address(c.Page))
}

func (p *Ports) handle(update eventloop.Update) {
	if update.Config != nil {
		p.Configure(update.Config)
	}
}

// Close closes the ports for good.
func (p *Ports) Close() {
	p.Page.Close()
	p.Metrics.Close()
}

// Problems finds the ports that cannot listen. node is this node's name.
func (p *Ports) Problems(node string) []problem.Problem {
	return slices.Concat(closedPort(node, "metrics", p.Metrics), closedPort(node, "page", p.Page))
}

// closedPort finds a port that cannot listen. key is the port's name in the configuration.
func closedPort(node, key string, port *server.Port) []problem.Problem {
	reason := port.Problem()
	if reason == "" {
		return nil
	}
	return []problem.Problem{{
		Code:     cannotListen,
		Part:     key,
		Level:    problem.Warn,
		Headline: fmt.Sprintf("node %s cannot open its %s port", node, key),
		Cause:    reason,
		Fix:      "configure another address or port\nto see which process uses the port, on " + node + ": ss -ltnp",
	}}
}
