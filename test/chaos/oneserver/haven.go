package main

import (
	"context"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/control"
)

// Haven's status only tells a run when to go on, and which node is the owner. No verdict depends on what it claims.

// dial returns a client of a host's daemon. Running the haven command for each poll would cost too much CPU time.
func (s *site) dial(host string) (*control.Client, error) {
	socket, err := s.Container(host).Path("/run/haven/haven.sock")
	if err != nil {
		return nil, err
	}
	return control.Dial(socket), nil
}

func (s *site) status(ctx context.Context, host string) (api.Status, error) {
	daemon, err := s.dial(host)
	if err != nil {
		return api.Status{}, err
	}
	defer daemon.Close()
	ctx, cancel := context.WithTimeout(ctx, deadtime)
	defer cancel()
	report, err := daemon.Status(ctx)
	if err != nil {
		return api.Status{}, fmt.Errorf("the daemon on %s does not answer: %w", host, err)
	}
	return report.Status, nil
}

// checkCalm returns an error unless all nodes say that all members are online, and that all wanted groups run.
func (s *site) checkCalm(ctx context.Context) (status api.Status, err error) {
	for _, host := range s.Nodes {
		status, err = s.status(ctx, host)
		if err != nil {
			return status, err
		}
		if !status.Quorum || len(status.Groups) == 0 {
			return status, fmt.Errorf("%s has no quorum", host)
		}
		for _, node := range status.Nodes {
			if node.State != api.NodeOnline {
				return status, fmt.Errorf("%s says that the state of %s is %s", host, node.Name, node.State)
			}
		}
		for _, group := range status.Groups {
			if group.Wanted && group.State != api.GroupRunning {
				return status, fmt.Errorf("%s says that the state of %s is %s", host, group.Name, group.State)
			}
		}
	}
	return status, nil
}

// resetScript ends what a step may have left behind, so that each step is judged by itself. A command fails if it has
// nothing to end.
const resetScript = `for node in n1 n2; do
	haven node reboot --cancel $node || true
	haven node ready --yes --no-wait $node || true
done
haven configure delete --yes guest || true
haven resource start --no-wait indexer-n1 indexer-n2 || true
haven resource cleanup || true`

// movableGroups can run on both nodes.
var movableGroups = []string{web.name, shop.name, uploads.name, "jobs"}

// settle returns when the cluster is calm, one node owns all groups that can move, and the other can take them over.
func (s *site) settle(ctx context.Context) (owner, standby string, err error) {
	var status api.Status
	err = s.await(ctx, func() (err error) {
		if _, err := s.output(ctx, s.Nodes[0], resetScript); err != nil {
			return err
		}
		status, err = s.checkCalm(ctx)
		return err
	})
	if err != nil {
		return "", "", err
	}

	// The others join the shop, whose move would take longest.
	owner, standby = s.Nodes[0], s.Nodes[1]
	if slices.ContainsFunc(status.Groups, func(g api.GroupStatus) bool { return g.Name == shop.name && g.Owner == standby }) {
		owner, standby = standby, owner
	}
	return owner, standby, s.await(ctx, func() error { return s.gather(ctx, owner, standby) })
}

// gather moves a group to the owner. It returns nil if all are there, and the standby can take them over.
func (s *site) gather(ctx context.Context, owner, standby string) error {
	status, err := s.checkCalm(ctx)
	if err != nil {
		return err
	}
	for _, group := range status.Groups {
		if !slices.Contains(movableGroups, group.Name) {
			continue
		}
		if group.Owner != owner {
			move := fmt.Sprintf("haven resource move --force --yes %[1]s %[2]s; haven resource clear %[1]s", group.Name, owner)
			if err := s.run(ctx, owner, move); err != nil {
				return err
			}
			return fmt.Errorf("%s has just been moved", group.Name)
		}
		if group.Takeover != standby {
			return fmt.Errorf("%s cannot take %s over", standby, group.Name)
		}
	}
	return nil
}
