package volume

import (
	"context"
	"fmt"
	"time"

	"haven/config"
)

// correctTimeout allows for systemctl disable on a slow machine.
const correctTimeout = time.Minute

// Correction asks a node to correct what it reports as drbd.CodeUnsafeSetup.
type Correction struct {
	Node   string   `json:"node"` // the node that is asked
	Groups []string `json:"groups"`
}

// correct answers a Correction. It holds the server's lock, so that no other request edits a file meanwhile.
func (s *Server) correct(ctx context.Context, cluster *config.Cluster, c Correction) (Reply, error) {
	latest, err := s.lock(ctx)
	if err != nil {
		return Reply{}, err
	}
	defer func() { s.latest <- latest }()
	if latest.isRunning() {
		return Reply{}, fmt.Errorf("this node is still %s: repeat the command afterwards", descriptions[latest.action])
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), correctTimeout)
	defer cancel()
	changes, err := s.machine.correct(ctx, cluster, c)
	for _, change := range changes {
		s.log.Info("corrected the setup of DRBD", "change", change)
	}
	return Reply{Corrected: changes}, err
}

func (m *system) correct(ctx context.Context, cluster *config.Cluster, c Correction) ([]string, error) {
	return m.kernel.CorrectSetup(ctx, cluster, c.Node, c.Groups)
}
