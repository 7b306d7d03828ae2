package database

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"haven/cluster/replication"
	"haven/config"
	"haven/internal/blocking"
	"haven/internal/diag"
	"haven/problem"
)

// Validate returns the errors in the configuration files with which this node's server of a group could not start. It
// needs no daemon. An error means that the result is unknown.
func (a *Agent) Validate(ctx context.Context, c *config.Cluster, g *config.Group) ([]problem.Problem, error) {
	r, _ := g.Database()
	_, _, server, err := a.openLocal(c, g.Name, r)
	if err != nil {
		return nil, err
	}
	defer closeServer(server)
	return validateFiles(ctx, server)
}

func validateFiles(ctx context.Context, server Server) ([]problem.Problem, error) {
	ctx, cancel := context.WithTimeout(ctx, validateTimeout)
	defer cancel()
	return blocking.Call(ctx, server.Validate)
}

// diagnoseBoot looks for the cause of a failed boot in the configuration files. The service manager does not know the
// cause.
func (rc *reconciler) diagnoseBoot(ctx context.Context) []problem.Problem {
	invalid, err := validateFiles(ctx, rc.server().Server)
	if err != nil {
		rc.log.Debug("cannot validate the configuration of the database server", "error", err)
		return nil
	}
	for i := range invalid {
		invalid[i].Code = replication.BreaksFailover
		invalid[i].Fix += "; Haven then starts the server"
	}
	return rc.bound(invalid)
}

// reportFailedBoot reports why the server is stopped.
func (rc *reconciler) reportFailedBoot() {
	product, _, _ := strings.Cut(rc.engine, " ")
	subject := diag.Own(cmp.Or(product, "the server"))
	if errors.Is(rc.bootErr, errUpgrading) {
		rc.setError("%v", rc.bootErr)
		return
	}
	if len(rc.bootFindings) == 0 {
		rc.setError("%s failed to start: %v", subject, rc.bootErr)
		return
	}
	cause := rc.bootFindings[0]
	rc.setError("%s failed to start: %s", subject, diag.Own(cause.Cause))
	rc.report.Output = cause.Output
	rc.report.Findings = rc.bootFindings
}
