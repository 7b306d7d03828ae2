package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/cmd/havend/internal/configfile"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/control"
	"haven/internal/phrase"
	"haven/internal/version"
	"haven/membership/invitation"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
	"haven/problem"
)

// admission adds, replaces and removes nodes, for haven invite, join and leave.
type admission struct {
	settings     *startup.Settings
	self         *identity
	log          *slog.Logger
	published    *published.State
	requests     *requestQueue
	peers        *peers.Client
	file         *configfile.File
	configurator *configurator

	host        *invitation.Host                        // admits machines that present a token
	cancelLeave atomic.Pointer[context.CancelCauseFunc] // ends the wait of Leave
}

func (d *daemon) newHost() *invitation.Host {
	return invitation.NewHost(invitation.Options{
		Version: version.Number(), Node: d.self.node, Keys: d.self.keys, Log: d.log, Listen: d.settings.Listen,
		Configuration: func() *config.Cluster { return &d.published.Active().Config },
		Admit: func(open bool) {
			if open {
				d.members.Admit(d.admission.host)
			} else {
				d.members.Admit(nil)
			}
		},
		Add: func(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error {
			return d.admission.redactError(n, d.admission.add(ctx, n, by, sendFile))
		},
	})
}

// Invite creates a token that lets one machine join.
func (ad *admission) Invite(_ context.Context, by string, witness bool) (control.Invitation, error) {
	if ad.self.witness {
		return control.Invitation{}, control.Errorf(api.CodeNoPermission, "a witness cannot create invitations: run haven invite on a node")
	}
	if _, _, err := ad.configText(); err != nil {
		return control.Invitation{}, err
	}
	in := ad.published.Active()
	own, ok := in.Config.Node(ad.self.node)
	if !ok {
		return control.Invitation{}, errors.New("this node is being removed from the cluster: run haven invite on another node")
	}

	token, until, err := ad.host.Invite(invitation.Terms{By: by, OnlyWitness: witness})
	if err != nil {
		return control.Invitation{}, err
	}
	ad.log.Info("created a join token", "by", by, "until", until.Format(time.TimeOnly))
	address := own.Addresses[0]
	if at := own.Endpoints(in.Config.Port)[0]; at.Port() != config.DefaultPort {
		address = at.String()
	}
	return control.Invitation{Token: token, Address: address, Until: until.UnixMilli()}, nil
}

// membershipObstacle returns what prevents a change of the members, with its fix, or "".
func membershipObstacle(s *api.Status) string {
	switch {
	case !s.Quorum:
		return "without quorum (see haven status); if one of two nodes is dead, first run: haven node confirm-fenced NODE"
	case s.LogUnwritable != "":
		return "while too many nodes cannot write their state: see haven status"
	case s.Pending != "":
		return "while a configuration is pending (see haven status); if it waits for a lost node, cancel it: haven configure rollback"
	}
	return ""
}

// configText returns the text of the active configuration, and its digest. It fails unless the cluster can change its
// members.
func (ad *admission) configText() (text, digest string, err error) {
	if ad.settings.HeartbeatDir != "" {
		return "", "",
			errors.New("this cluster runs from Heartbeat's files: add nodes to those files manually, " +
				"or to the haven.toml printed by haven configure show")
	}
	if why := membershipObstacle(ad.published.Status()); why != "" {
		return "", "", control.Errorf(api.CodeNoQuorum, "no node can join or leave %s", why)
	}

	in := ad.file.Active()
	if file, err := haventoml.Load(ad.settings.ConfigFile); err == nil && file.Digest == in.Digest {
		in.Text = file.Source.Text // the file may have newer comments
	}
	if in.Text == "" {
		return "", "", fmt.Errorf("%s differs from the active configuration (see haven configure diff): apply the correct one first",
			ad.settings.ConfigFile)
	}
	return in.Text, in.Digest, nil
}

// applyText applies text, which was derived from the configuration with digest base. It ignores cancellation: a sent
// request is executed anyway, and the caller needs the result to undo the change.
func (ad *admission) applyText(ctx context.Context, by, text, base string) (control.Applied, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	a, err := ad.configurator.Apply(ctx, by, control.ApplyRequest{File: ad.settings.ConfigFile, Text: text, Base: base})
	if err == nil && a.Code != api.CodeOK {
		err = &control.Error{Code: a.Code, Text: a.Text}
		if len(a.Errors) > 0 {
			err = fmt.Errorf("%w: %w", err, a.Errors)
		}
	}
	return a, err
}

// add applies a configuration with one more node. Once the cluster has stored the configuration, sendFile gives the new
// node its file. The configuration becomes active when the new node has stored it too. Until then add can undo the
// change.
func (ad *admission) add(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error {
	before, base, err := ad.configText()
	if err != nil {
		return err
	}
	if n.Witness {
		sendFile = publicOnly(sendFile)
	}
	if old, known := ad.published.Active().Config.Node(n.Name); known {
		return ad.replace(ctx, replacement{old: old, next: n, by: by, text: before, base: base}, sendFile)
	}
	if err := refuseSecondWitness(&ad.published.Active().Config, n); err != nil {
		return err
	}
	with, err := haventoml.AddNode(before, n)
	if err != nil {
		return err
	}
	applied, err := ad.applyText(ctx, by, with, base)
	if err != nil {
		return err
	}
	err = sendFile(with)
	if err == nil {
		err = ad.awaitJoin(ctx, func(st *api.Status) bool { return st.Digest == applied.Digest && st.Pending == "" })
	}
	if err == nil {
		return nil
	}

	_, rollbackErr := ad.applyText(ctx, by, before, base)
	switch {
	case rollbackErr == nil:
		return err
	case ad.published.Active().Digest == applied.Digest:
		return nil // the node has joined after all
	}
	return fmt.Errorf("%w; %s is still in a pending configuration: apply one without it (%w)",
		err, n.Name, rollbackErr)
}

// refuseSecondWitness fails if guest would be a second witness. Validation refuses that too, but a witness is not told
// why: see redactError.
func refuseSecondWitness(c *config.Cluster, guest config.Node) error {
	for _, n := range c.Nodes {
		if n.Witness && guest.Witness {
			return fmt.Errorf("%s is already the witness, and a cluster can have only one: "+
				"to replace it, give this host the name %[1]s and join again, or first run haven configure unset nodes.%[1]s on a node", phrase.Shell(n.Name))
		}
	}
	return nil
}

// redactError redacts an error for a joining witness. Validation errors quote the file, and the witness can provoke
// such an error by its choice of name.
func (ad *admission) redactError(guest config.Node, err error) error {
	if !guest.Witness || !errors.As(err, new(problem.List)) {
		return err
	}
	ad.log.Warn("the configuration would not be valid with this witness", "witness", guest.Name, "error", err)
	return errors.New("the configuration would not be valid with this name and these addresses: see havend's journal on the inviting node")
}

// publicOnly wraps sendFile, so that it sends only the part of the file that a witness may have.
func publicOnly(sendFile func(file string) error) func(file string) error {
	return func(text string) error {
		whole, err := haventoml.Parse("haven.toml", []byte(text))
		if err != nil {
			return errors.New("the new configuration cannot be read") // the error quotes the file, and goes to the witness
		}
		return sendFile(haventoml.WitnessFile(&whole.Cluster))
	}
}

// awaitJoin waits until the status shows that a joining machine is a member.
func (ad *admission) awaitJoin(ctx context.Context, joined func(*api.Status) bool) error {
	if err := ad.published.AwaitStatus(ctx, joined); err != nil {
		return fmt.Errorf("the joining machine did not become a member: %w", err)
	}
	return nil
}

// Leave asks another node to remove this node from the configuration. It succeeds only when this node has been told of
// its removal. Until then this node may have a vote, without which the other nodes lose their quorum.
func (ad *admission) Leave(ctx context.Context, by string) (api.RequestResult, error) {
	ad.log.Info("asking another node to remove this node from the configuration", "by", by)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ad.cancelLeave.Store(&cancel)

	for _, n := range ad.published.Status().Nodes {
		if n.Name == ad.self.node || n.Witness || !n.IsPresent() {
			continue
		}
		a, err := ad.peers.Endpoint.Call(ctx, n.Name, peers.MethodLeave, by)
		if err == nil && api.Code(a.Code) == api.CodeOK {
			<-ctx.Done()
			err = context.Cause(ctx)
		}
		if errors.Is(err, errLeft) {
			return api.RequestResult{Text: errLeft.Error()}, nil
		}
		if err != nil {
			return api.RequestResult{}, err
		}
		return api.RequestResult{Code: api.Code(a.Code), Text: n.Name + " says: " + a.Text}, nil
	}
	return api.RequestResult{Code: api.CodeAgain, Text: "cannot remove this node: no other node is reachable"}, nil
}

var errLeft = errors.New("this node has been removed from the configuration")

// wakeLeave is called when this node has been removed. The reply that Leave waits for may never come.
func (ad *admission) wakeLeave() {
	if end := ad.cancelLeave.Load(); end != nil {
		(*end)(errLeft)
	}
}

// handleLeave handles peers.MethodLeave: it removes a leaving node from the configuration.
func (ad *admission) handleLeave(ctx context.Context, r rpc.Request) rpc.Reply {
	node := r.From
	err := ad.remove(ctx, node, r.Arg)
	var e *control.Error
	switch {
	case err == nil:
		return rpc.Reply{Code: int(api.CodeOK), Text: node + " has been removed from the configuration"}
	case errors.As(err, &e):
		return rpc.Reply{Code: int(e.Code), Text: err.Error()}
	}
	return rpc.Reply{Code: int(api.CodeError), Text: err.Error()}
}

// remove applies a configuration without the given node. by is the operator who has asked for the removal on that node.
func (ad *admission) remove(ctx context.Context, node, by string) error {
	before, base, err := ad.configText()
	if err != nil {
		return err
	}
	if err := control.CheckLeave(ad.published.Status(), ad.published.Active().Config.Voters(), node); err != nil {
		return err
	}
	without, err := haventoml.RemoveNode(before, node)
	if err != nil {
		return err
	}
	_, err = ad.applyText(ctx, by+" on "+node, without, base)
	return err
}
