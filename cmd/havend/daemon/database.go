package daemon

import (
	"context"
	"errors"
	"os"
	"slices"

	"haven/agents/database"
	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cluster/replication"
	"haven/control"
	"haven/internal/fileproxy"
	"haven/membership"
	"haven/membership/peers"
	"haven/membership/rpc"
	"haven/resources"
)

// DatabaseJobCommand makes havend run one copy or rewind of a database. Only havend itself uses it.
const DatabaseJobCommand = "database-job"

// attachDatabases connects the agent "primary" to this daemon. It starts nothing.
func (d *daemon) attachDatabases() {
	fileproxy.Enable()
	program, _ := os.Executable() // without the path, the start of a job fails with an error
	d.agents.Databases.Attach(database.Host{
		StateDir: d.settings.StateDir, JobCommand: []string{program, DatabaseJobCommand}, Log: d.log,
		Runner: resources.Programs{Dir: d.settings.RunDir, Boot: d.boot, Purpose: "database"},
		// A witness, whose key would derive a different secret, has no databases.
		Secret: func(purpose string) []byte { return d.self.keys.Keys()[0].Derive(purpose) },
		LinkUp: func(address string) bool {
			return slices.ContainsFunc(d.members.Links(), func(l membership.LinkStatus) bool {
				return l.Up && l.Remote == address
			})
		},
		Introduce:   d.introduce,
		IsUpgrading: d.predatesSecuredDatabases,
		Report: func(group string, r replication.Report) {
			d.deliver(protocol.DatabaseReported{Group: group, Report: r})
		},
	})
}

// introduce implements database.Host.Introduce.
func (d *daemon) introduce(ctx context.Context, node, arg string) (string, error) {
	reply, err := d.peers.Call(ctx, node, peers.MethodIntroduce, arg)
	if err == nil && reply.Code != int(api.CodeOK) {
		err = errors.New(reply.Text)
	}
	return reply.Text, err
}

func (d *daemon) handleIntroduce(ctx context.Context, r rpc.Request) rpc.Reply {
	text, err := d.agents.Databases.HandleIntroduction(ctx, r.From, r.Arg)
	if err != nil {
		return rpc.Reply{Code: int(api.CodeError), Text: err.Error()}
	}
	return rpc.Reply{Text: text}
}

// securedDatabasesSince is the first version whose members all introduce their database servers to each other.
const securedDatabasesSince api.ClusterVersion = 6

// predatesSecuredDatabases implements database.Host.IsUpgrading. A daemon's first task may precede its first status.
func (d *daemon) predatesSecuredDatabases() bool {
	ctx, cancel := context.WithTimeout(context.Background(), peers.Timeout)
	defer cancel()
	err := d.published.AwaitStatus(ctx, func(s *api.Status) bool { return s != nil && s.ClusterVersion != 0 })
	return err != nil || d.published.Status().ClusterVersion < securedDatabasesSince
}

// replicate hands a task to the agent. It does not wait.
func (d *daemon) replicate(e protocol.Replicate) {
	if e.Gone {
		d.agents.Databases.Dismiss(e.Group)
		return
	}
	d.agents.Databases.Configure(new(d.core.Config())) // the group may be newer than the last status
	d.agents.Databases.Assign(e.Group, e.Resource, e.Task)
}

// Database implements server.Daemon.
func (d *daemon) Database(ctx context.Context, r control.DatabaseRequest) (control.DatabaseAnswer, error) {
	switch r.Action {
	case control.DatabaseRestart:
		duty := d.agents.Databases.Restart(ctx, r.Group)
		return control.DatabaseAnswer{Primary: duty == replication.Lead, Unmanaged: duty == replication.Watch}, nil
	case control.DatabaseCopy:
		if err := d.agents.Databases.Copy(ctx, r.Group); err != nil {
			return control.DatabaseAnswer{}, control.Errorf(api.CodeError, "%v; nothing was copied", err)
		}
	case control.DatabaseProgress:
	default:
		return control.DatabaseAnswer{}, control.Errorf(api.CodeUsage, "unknown database action %q", r.Action)
	}

	now, failure, err := d.agents.Databases.Progress(r.Group)
	if err != nil {
		return control.DatabaseAnswer{}, control.NotFound("%v", err)
	}
	return control.DatabaseAnswer{Failure: failure, Server: api.DatabaseServer{
		Node:            d.self.node,
		Role:            now.Role,
		Error:           now.Error,
		Output:          now.Output,
		Fix:             now.Fix,
		Progress:        now.Progress,
		DivergedBackups: now.DivergedBackups,
	}}, nil
}
