package admission

import (
	"context"
	"errors"

	"haven/cluster/api"
	"haven/config/haventoml"
	"haven/control"
	"haven/membership/peers"
)

// MethodLeave has the node remove the caller from the configuration. The argument is the operator.
const MethodLeave peers.Method[string, string] = peers.NameLeave

// Leave asks another node to remove this node from the configuration. It succeeds only when this node has been told of
// its removal. Until then this node may have a vote, without which the other nodes lose their quorum.
func (ad *Admission) Leave(ctx context.Context, by string) (api.RequestResult, error) {
	ad.options.Log.Info("asking another node to remove this node from the configuration", "by", by)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ad.cancelLeave.Store(&cancel)

	for _, n := range ad.options.Published.Status().Nodes {
		if n.Name == ad.options.Node || n.Witness || !n.IsPresent() {
			continue
		}
		_, err := MethodLeave.Call(ctx, ad.options.Call, n.Name, by)
		if err == nil {
			<-ctx.Done()
			err = context.Cause(ctx)
		}
		refusal, isRefused := errors.AsType[*peers.Failure](err)
		switch {
		case errors.Is(err, errLeft):
			return api.RequestResult{Text: errLeft.Error()}, nil
		case isRefused:
			return api.RequestResult{Code: refusal.Code, Text: n.Name + " says: " + refusal.Text}, nil
		}
		return api.RequestResult{}, err
	}
	return api.RequestResult{Code: api.CodeAgain, Text: "cannot remove this node: no other node is reachable"}, nil
}

var errLeft = errors.New("this node has been removed from the configuration")

// WakeLeave is called when this node has been removed. The reply that Leave waits for may never come.
func (ad *Admission) WakeLeave() {
	if end := ad.cancelLeave.Load(); end != nil {
		(*end)(errLeft)
	}
}

// HandleLeave handles MethodLeave.
func (ad *Admission) HandleLeave(ctx context.Context, r peers.Request[string]) (string, error) {
	err := ad.remove(ctx, r.From, r.Arg)
	refusal, hasCode := errors.AsType[*control.Error](err)
	switch {
	case hasCode:
		return "", &peers.Failure{Code: refusal.Code, Text: err.Error()}
	case err != nil:
		return "", err
	}
	return r.From + " has been removed from the configuration", nil
}

// remove applies a configuration without the given node. by is the operator who has asked for the removal on that node.
func (ad *Admission) remove(ctx context.Context, node, by string) error {
	before, base, err := ad.configText()
	if err != nil {
		return err
	}
	if err := control.CheckLeave(ad.options.Published.Status(), ad.options.Published.Active().Config.Voters(), node); err != nil {
		return err
	}
	without, err := haventoml.RemoveNode(before, node)
	if err != nil {
		return err
	}
	_, err = ad.applyText(ctx, by+" on "+node, without, base)
	return err
}
