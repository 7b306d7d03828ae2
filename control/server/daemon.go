package server

import (
	"context"
	"encoding/json"

	"haven/agents/ipvs/director/status"
	"haven/cluster/api"
	"haven/control"
	"haven/control/health"
)

// Daemon is the server's view of havend. All methods must be safe for concurrent use.
type Daemon interface {
	// Status returns a copy of the newest status. It never blocks.
	Status() api.Status
	// Changed is closed when Status, or the Up of a link, has changed since the
	// call. Take the channel first, then read, and nothing is missed.
	Changed() <-chan struct{}
	// Request gives an operator's request to the cluster and waits for the answer,
	// at most until ctx ends.
	Request(ctx context.Context, req api.Request) (api.RequestResult, error)
	// Reload is Apply for the node's own file. Unless forced, it refuses a file that would undo a
	// newer change.
	Reload(ctx context.Context, by string, force bool) (control.Reloaded, error)
	// DiscardEdits replaces this node's file by the active configuration.
	DiscardEdits(ctx context.Context) (api.RequestResult, error)
	// ConfigVersions returns the stored versions of the configuration, oldest first, or an error if there are none.
	ConfigVersions() ([]api.ConfigVersion, error)
	// Apply checks a configuration file and offers it to the cluster, or does a dry run. Errors in
	// the file are reported in Applied, not as an error.
	Apply(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error)
	// Links are the paths to the other nodes, by peer and link.
	Links() []health.Link
	// Directors returns this node's virtual services and real servers. The node checks them even while
	// the group runs elsewhere.
	Directors() []status.Director
	// Configuration returns the active configuration and this node's file.
	Configuration(ctx context.Context) (control.Configuration, error)
	// Agents lists the agents available on this node, sorted by name.
	Agents(ctx context.Context) ([]control.AgentSummary, error)
	// Agent resolves a name from a group's line. The error for an unknown name comes from NotFound.
	Agent(ctx context.Context, name string) (control.AgentInfo, error)
	// TestAgent runs one operation of an agent by hand, outside the cluster's
	// knowledge. A failed operation is an AgentRun, not an error.
	TestAgent(ctx context.Context, name string, call control.AgentCall) (control.AgentRun, error)
	// Database acts on the database server of a group on this node.
	Database(ctx context.Context, r control.DatabaseRequest) (control.DatabaseAnswer, error)
	// Diagnose runs the doctor's checks on all nodes, and changes nothing. The result includes unreachable nodes.
	// files requests Diagnosis.Files.
	Diagnose(ctx context.Context, files bool) []control.Diagnosis
	// Rehearse has a node rehearse a group. If that takes long, the verdict is control.RehearsalPending.
	Rehearse(ctx context.Context, r control.RehearsalRequest) control.Rehearsal
	// Invite creates a token for one machine, and invalidates the previous token. With witness, the machine can only
	// become a witness.
	Invite(ctx context.Context, by string, witness bool) (control.Invitation, error)
	// Leave asks another node to remove this node from the configuration.
	Leave(ctx context.Context, by string) (api.RequestResult, error)
	// Volume has a node do a step of haven drbd create, resync or grow. It asks until the node answers,
	// at most until ctx ends.
	Volume(ctx context.Context, r control.VolumeRequest) (json.RawMessage, error)
	// CopyFiles has the nodes show or carry out a copy of a group's files.
	CopyFiles(ctx context.Context, r control.FilesRequest) ([]control.FilesCopy, error)
	// ChangeInstances has a node reload or restart services that run on all nodes. If that takes long, the result is pending.
	ChangeInstances(ctx context.Context, r control.InstanceRequest) (control.InstanceResult, error)
	// RotateKey replaces the key on all machines; with force, on all that are online. It calls
	// progress after each step, from its own goroutine.
	RotateKey(ctx context.Context, by string, force bool, progress func(text string)) (control.Rotated, error)
}
