// Package admission adds, replaces and removes nodes, for haven invite, join and leave.
package admission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/cmd/havend/internal/startup"
	"haven/config"
	"haven/config/haventoml"
	"haven/config/key"
	"haven/control"
	"haven/internal/phrase"
	"haven/internal/version"
	"haven/membership"
	"haven/membership/invitation"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/problem"
)

// Options configures an Admission. All fields are required.
type Options struct {
	Node      string
	Witness   bool
	Settings  *startup.Settings
	Keys      *key.Ring
	Log       *slog.Logger
	Published *published.State

	Configured func() protocol.Configured // returns the active configuration's text; see configfile.File.Active
	Apply      func(ctx context.Context, by string, a control.ApplyRequest) (control.Applied, error)
	Request    func(context.Context, api.Request) (api.RequestResult, error)
	Call       peers.Transport
	Admit      func(membership.Guests) // see membership.Membership.Admit
}

// Admission changes the members of the cluster. It is safe for concurrent use.
type Admission struct {
	options     Options
	host        *invitation.Host                        // admits machines that present a token
	cancelLeave atomic.Pointer[context.CancelCauseFunc] // ends the wait of Leave
}

// New returns an Admission. No machine can join before the first Invite.
func New(o Options) *Admission {
	ad := &Admission{options: o}
	ad.host = invitation.NewHost(invitation.Options{
		Version: version.Number(), Node: o.Node, Keys: o.Keys, Log: o.Log, Listen: o.Settings.Listen,
		Configuration: func() *config.Cluster { return &o.Published.Active().Config },
		Admit: func(open bool) {
			if open {
				o.Admit(ad.host)
			} else {
				o.Admit(nil)
			}
		},
		CheckVersion: func(guest string) error { return refuseOldGuest(guest, o.Published.Status().ClusterVersion) },
		Add: func(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error {
			return ad.redactError(n, ad.add(ctx, n, by, sendFile))
		},
	})
	return ad
}

// Invite creates a token that lets one machine join.
func (ad *Admission) Invite(_ context.Context, by string, witness bool) (control.Invitation, error) {
	if ad.options.Witness {
		return control.Invitation{}, control.Errorf(api.CodeNoPermission, "a witness cannot create invitations: run haven invite on a node")
	}
	if _, _, err := ad.configText(); err != nil {
		return control.Invitation{}, err
	}
	in := ad.options.Published.Active()
	own, ok := in.Config.Node(ad.options.Node)
	if !ok {
		return control.Invitation{}, errors.New("this node is being removed from the cluster: run haven invite on another node")
	}

	token, until, err := ad.host.Invite(invitation.Terms{By: by, OnlyWitness: witness})
	if err != nil {
		return control.Invitation{}, err
	}
	ad.options.Log.Info("created a join token", "by", by, "until", until.Format(time.TimeOnly))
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
func (ad *Admission) configText() (text, digest string, err error) {
	if ad.options.Settings.HeartbeatDir != "" {
		return "", "",
			errors.New("this cluster runs from Heartbeat's files: add nodes to those files manually, " +
				"or to the haven.toml printed by haven configure show")
	}
	if why := membershipObstacle(ad.options.Published.Status()); why != "" {
		return "", "", control.Errorf(api.CodeNoQuorum, "no node can join or leave %s", why)
	}

	in := ad.options.Configured()
	if file, err := haventoml.Load(ad.options.Settings.ConfigFile); err == nil && file.Digest == in.Digest {
		in.Text = file.Source.Text // the file may have newer comments
	}
	if in.Text == "" {
		return "", "", fmt.Errorf("%s differs from the active configuration (see haven configure diff): apply the correct one first",
			ad.options.Settings.ConfigFile)
	}
	return in.Text, in.Digest, nil
}

// applyText applies text, which was derived from the configuration with digest base. It ignores cancellation: a sent
// request is executed anyway, and the caller needs the result to undo the change.
func (ad *Admission) applyText(ctx context.Context, by, text, base string) (control.Applied, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	a, err := ad.options.Apply(ctx, by, control.ApplyRequest{File: ad.options.Settings.ConfigFile, Text: text, Base: base})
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
func (ad *Admission) add(ctx context.Context, n config.Node, by string, sendFile func(file string) error) error {
	before, base, err := ad.configText()
	if err != nil {
		return err
	}
	if n.Witness {
		sendFile = publicOnly(sendFile)
	}
	if old, known := ad.options.Published.Active().Config.Node(n.Name); known {
		return ad.replace(ctx, replacement{old: old, next: n, by: by, text: before, base: base}, sendFile)
	}
	if err := refuseSecondWitness(&ad.options.Published.Active().Config, n); err != nil {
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
	case ad.options.Published.Active().Digest == applied.Digest:
		return nil // the node has joined after all
	}
	return fmt.Errorf("%w; %s is still in a pending configuration: apply one without it (%w)",
		err, n.Name, rollbackErr)
}

// refuseOldGuest fails if a guest's version of Haven, such as "0.6.0", is older than the cluster version. Its daemon could
// not read the cluster's state, so the join would only time out. A version of another form is left to that timeout.
func refuseOldGuest(guest string, cluster api.ClusterVersion) error {
	var minor api.ClusterVersion
	_, err := fmt.Sscanf(guest, "0.%d.", &minor)
	if err == nil && minor < cluster {
		return fmt.Errorf("the cluster needs Haven %v or newer, but the joining machine has %s: install Haven %s there, and join again",
			cluster, guest, version.Number())
	}
	return nil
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
func (ad *Admission) redactError(guest config.Node, err error) error {
	if !guest.Witness || !errors.As(err, new(problem.List)) {
		return err
	}
	ad.options.Log.Warn("the configuration would not be valid with this witness", "witness", guest.Name, "error", err)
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
func (ad *Admission) awaitJoin(ctx context.Context, joined func(*api.Status) bool) error {
	if err := ad.options.Published.AwaitStatus(ctx, joined); err != nil {
		return fmt.Errorf("the joining machine did not become a member: %w", err)
	}
	return nil
}
