package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/control"
	"haven/internal/process"
	"haven/membership/peers"
	"haven/membership/rotation"
)

// drainDelay lets the packets arrive that were sent with the old key.
const drainDelay = time.Second

// RotateKey replaces the cluster's key; see package rotation.
func (k *Manager) RotateKey(ctx context.Context, by string, force bool, progress func(string)) (control.Rotated, error) {
	if !k.rotating.TryLock() {
		return control.Rotated{}, control.Errorf(api.CodeAgain, "a key rotation is already in progress on this node: see haven status")
	}
	defer k.rotating.Unlock()
	r, out, err := k.planRotation(force)
	if err != nil {
		return out, err
	}

	k.options.Log.Info("rotating the cluster key", "by", by, "without", strings.Join(out.Skipped, ","))
	all := strings.Join(out.Machines, ", ")
	state := "the key was not changed"
	r.Call = k.callKeeper
	r.Done = func(ctx context.Context, s rotation.Step) error {
		switch s {
		case rotation.Confirm:
			state = "the key rotation is incomplete, but no node is locked out"
		case rotation.Accept:
			progress("1/3 the new key is accepted on " + all)
		case rotation.Send:
			progress("2/3 the new key is in use on " + all)
			if err := process.Pause(ctx, drainDelay); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeoutCause(ctx, peers.SlowTimeout, errors.New("a witness still holds cluster state "+
				"authenticated with the old key"))
			defer cancel()
			return k.options.Published.AwaitStatus(ctx, k.witnessesUseNewKey)
		case rotation.Drop:
			progress("3/3 the old key is removed on " + all)
		}
		return nil
	}
	id, err := r.Run(ctx)
	if err != nil {
		k.options.Log.Warn(state, "error", err)
		return out, control.Errorf(api.CodeAgain, "%v\n%s; fix the cause, then run haven key rotate again", err, state)
	}

	// A script may read the status next. The key is replaced even if the status lags.
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	_ = k.options.Published.AwaitStatus(ctx, func(s *api.Status) bool {
		return !slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return n.HasProblem(rotationUnfinished, keyFileDiffers) })
	})
	out.Key = string(id)
	return out, nil
}

// planRotation decides which nodes take part.
func (k *Manager) planRotation(force bool) (r rotation.Rotation, out control.Rotated, err error) {
	if k.options.Settings.UsesAuthkeys() {
		return r, out, errHeartbeatKeys
	}
	if k.options.Witness {
		return r, out, control.Errorf(api.CodeNoPermission, "a witness cannot rotate the key: run this command on a node")
	}
	s := k.options.Published.Status()
	r.Members = memberNames(s)
	if err := k.readyToRotate(r.Members); err != nil {
		return r, out, control.Errorf(api.CodeNoQuorum, "%v\nthe key was not changed", err)
	}
	for _, n := range s.Nodes {
		if n.Name == k.options.Node || n.IsPresent() {
			r.Machines = append(r.Machines, rotation.Machine{Name: n.Name, Witness: k.options.Published.IsUntrusted(n.Name)})
			out.Machines = append(out.Machines, n.Name)
		} else {
			out.Skipped = append(out.Skipped, n.Name)
		}
	}
	if len(out.Skipped) > 0 && !force {
		return r, out, control.Errorf(api.CodeUnsafe, "offline: %s. The key was not changed, "+
			"because a node that misses the new key is locked out\nbring it online first; "+
			"or run haven key rotate --force, and copy the key to it before starting havend there",
			strings.Join(out.Skipped, ", "))
	}
	return r, out, nil
}

func memberNames(s *api.Status) (names []string) {
	for _, n := range s.Nodes {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return names
}

// readyToRotate implements rotation.Keeper.Ready. A joining machine gets its keys only when the inviting node's status
// lists the machine or a pending configuration. The quorum keeps two partitions from getting different keys.
func (k *Manager) readyToRotate(members []string) error {
	switch s := k.options.Published.Status(); {
	case k.options.Witness:
		return nil // a witness invites nobody, and its status lags
	case !s.Quorum:
		return errors.New("cannot rotate the key without quorum: see haven status")
	case s.Pending != "" || !slices.Equal(members, memberNames(s)):
		return errors.New("cannot rotate the key while a configuration is pending or nodes are joining or leaving: see haven status")
	}
	return nil
}

// witnessesUseNewKey reports whether no witness needs the old key any more.
func (k *Manager) witnessesUseNewKey(st *api.Status) bool {
	mark := protocol.KeyMark(k.options.Ring)
	return !slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.SealedWith != "" && n.SealedWith != mark })
}

// MethodRotate has the machine take a step of a key rotation.
const MethodRotate peers.Method[rotation.Request, rotation.Answer] = peers.NameRotate

// callKeeper sends one step of a rotation to a machine's rotation.Keeper. It implements rotation.Rotation.Call.
func (k *Manager) callKeeper(ctx context.Context, machine string, r rotation.Request) (rotation.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, peers.SlowTimeout)
	defer cancel()
	// The call has a timeout even if it goes to this node, whose disk may hang too.
	answer, err := MethodRotate.Call(ctx, k.options.Peers.Call, machine, r)
	if peers.IsUnanswered(err) {
		return answer, fmt.Errorf("no response within %s", peers.SlowTimeout)
	}
	return answer, err
}

// HandleRotate handles MethodRotate.
func (k *Manager) HandleRotate(_ context.Context, r peers.Request[rotation.Request]) (rotation.Answer, error) {
	answer, err := k.keeper.Handle(r.Arg)
	k.Inspect()
	return answer, err
}
