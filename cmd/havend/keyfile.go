package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"haven/cluster/api"
	"haven/cluster/protocol"
	"haven/config"
	"haven/config/key"
	"haven/control/health"
	"haven/membership"
	"haven/membership/rotation"
	"haven/membership/rpc"
)

var errHeartbeatKeys = errors.New("this node runs from heartbeat's files: change authkeys by hand in three steps, as haven.toml(5) says")

func (d *daemon) newKeeper() *rotation.Keeper {
	return &rotation.Keeper{
		Ring: d.source.keys, Witness: d.source.witness, Ready: d.readyToRotate, Read: d.settings.readKeys, Changed: d.keysChanged,
		Write: func(keys key.Keys) error {
			if d.settings.heartbeat != "" {
				return errHeartbeatKeys
			}
			return keys.Replace(d.settings.key)
		},
	}
}

func (d *daemon) keysChanged(before key.Keys) {
	keys := d.source.keys.Keys()
	if slices.Equal(keys, before) {
		return
	}
	d.keepKeys(keys)
	d.log.Info("the keys in use have changed; the first is used for sending", "ids", keys.IDs())
	if keys.IsWitness() && !before.IsWitness() { // nodes encrypt with the node key until a packet comes without its proof
		for _, n := range d.status.Load().Nodes {
			d.rpc.Notify(n.Name, methodKeyIDs, "")
		}
	}
}

// inspectKeys compares the key file with the keys in use, tells the core, and returns the file's problem, if any.
func (d *daemon) inspectKeys() (found []health.Problem) {
	d.keeper.Inspect(func(file, inUse key.Keys, err error) {
		status := api.KeyStatus{Changing: len(inUse) > 1 && d.settings.heartbeat == ""} // authkeys often keeps spare keys
		if err == nil && file.IsWitness() && !d.source.witness {
			err = d.settings.onlyWitnessKey()
		}
		switch {
		case err != nil:
			status.File = api.KeyFileUnusable
		case slices.Equal(file, inUse):
		case key.Compatible(file.IDs(), inUse.IDs()):
			status.File = api.KeyFileChanged
		default:
			status.File = api.KeyFileOther
		}
		if status != d.keyStatus {
			d.keyStatus = status
			d.inbox.put(protocol.KeyChecked{Key: status})
		}
		if status.File != "" {
			found = append(found, d.keyFileProblem(status.File, err))
		}
	})
	return found
}

// keyFileProblem adds what only this node knows.
func (d *daemon) keyFileProblem(state api.KeyFileState, err error) health.Problem {
	p := health.KeyFileProblem(d.source.Node, state)
	path := d.settings.keyFile()
	if state == api.KeyFileOther && d.isLockedOut() { // somebody has copied the cluster's key here
		return health.KeyFileProblem(d.source.Node, api.KeyFileChanged)
	}
	if err != nil {
		p.Text += ": " + strings.Join(strings.Fields(err.Error()), " ")
	}
	if info, statErr := os.Stat(path); err != nil && statErr == nil && info.Mode().Perm()&0o077 != 0 {
		p.Fix = "chmod 600 " + path
	} else if d.settings.heartbeat != "" && state != api.KeyFileChanged {
		p.Fix = fmt.Sprintf("copy %s from another node (scp -p)", path)
	}
	return p
}

// nodeKeyOnWitness warns of a witness that is as dangerous to lose as a node.
func (d *daemon) nodeKeyOnWitness() []config.Problem {
	if !d.source.witness || d.source.keys.IsWitness() {
		return nil
	}
	return []config.Problem{{
		What: "the witness " + d.source.Node + " has the nodes' key: whoever takes it is root on every node",
		Fix:  "on a node: haven key rotate, which leaves a witness only the witness key; to copy a key to a witness, make it with haven key witness",
	}}
}

// reloadKeys puts a changed key file in use, unless that would lock a machine out. It returns what to tell the operator.
func (d *daemon) reloadKeys(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*askTime)
	defer cancel()
	said := make(chan string, 1)
	go func() { // the file may hang
		switch changed, err := d.keeper.Reload(func(file, inUse key.Keys) error { return d.mayUseKeys(ctx, file.IDs(), inUse.IDs()) }); {
		case err != nil:
			said <- fmt.Sprintf("the key file is not put in use: %v", err)
		case changed:
			d.inspectKeys()
			said <- "the key file is in use now"
		default:
			said <- ""
		}
	}()
	select {
	case text := <-said:
		return text
	case <-ctx.Done():
		return "the key file could not be read in time"
	}
}

// mayUseKeys returns an error unless every other machine and this one would still hear each other. A node that
// is locked out has nothing to lose.
func (d *daemon) mayUseKeys(ctx context.Context, file, inUse []key.ID) error {
	onlyAdded := file[0] == inUse[0] && !slices.ContainsFunc(inUse, func(id key.ID) bool { return !slices.Contains(file, id) })
	if onlyAdded || d.isLockedOut() {
		return nil
	}
	replies := d.askEach(ctx, methodKeyIDs, func(api.NodeStatus) (string, bool) { return "", true }, d.handleKeyIDs)
	for _, n := range d.status.Load().Nodes {
		var theirs []key.ID
		switch err := json.Unmarshal([]byte(replies[n.Name].Text), &theirs); {
		case n.Name == d.source.Node:
		case err != nil:
			return fmt.Errorf("%s does not answer, and could be locked out", n.Name)
		case !key.Compatible(file, theirs):
			return fmt.Errorf("%s and this node would no longer hear each other; haven key rotate changes the key safely", n.Name)
		}
	}
	return nil
}

// isLockedOut reports whether a peer uses another key, and this node is in a minority or alone.
func (d *daemon) isLockedOut() bool {
	links := d.members.Links()
	return slices.ContainsFunc(links, func(l membership.LinkStatus) bool { return l.DownReason == membership.DownKey }) &&
		(!d.status.Load().Quorum || !slices.ContainsFunc(links, func(l membership.LinkStatus) bool { return l.Up }))
}

// handleKeyIDs handles methodKeyIDs.
func (d *daemon) handleKeyIDs(context.Context, rpc.Request) rpc.Reply {
	return rpc.Reply{Text: asJSON(d.source.keys.Keys().IDs())}
}
