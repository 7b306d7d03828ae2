package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/nodefile"
	"haven/test/chaos/draft"
	"haven/test/chaos/ledger"
	"haven/test/chaos/site"
)

// This file has what an operator does in the midst of faults. What must hold in the end is repeated afterwards.

// requestTimeout is the timeout of a request. It is longer than the daemon's own.
const requestTimeout = 15 * time.Second

// request sends a request, and records it in the ledger. It reports whether the cluster, not just one node, has stored
// it.
func (c *cluster) request(asked *site.Machine, req api.Request) (stored bool) {
	text := ledger.Order{Verb: req.Verb, Group: req.Group, Node: req.Node}
	if !asked.IsOn() {
		c.logf("order %q: %s is off", text, asked)
		return false
	}
	outcome := c.orders.Send(req, c.active.EligibleNodes(), func() (api.RequestResult, error) {
		ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
		defer cancel()
		client := asked.Dial()
		defer client.Close()
		begin := time.Now()
		result, err := client.Request(ctx, req)

		took := time.Since(begin).Round(time.Millisecond)
		switch {
		case err != nil:
			c.logf("order %q to %s: no answer after %v: %v", text, asked, took, err)
		case result.Alone:
			c.logf("order %q to %s: stored there only, after %v", text, asked, took)
		default:
			c.logf("order %q to %s: code %d after %v: %s", text, asked, result.Code, took, result.Text)
		}
		return result, err
	})
	c.Stats.Count("orders " + string(outcome))
	return outcome == ledger.Acknowledged
}

// order makes an action of a request for a random group or node.
func order(verb api.Verb) func(*actor) error {
	return func(t *actor) error {
		req := api.Request{Verb: verb}
		switch verb {
		case api.RequestStandby, api.RequestOnline:
			req.Node = t.anyNode().Name()
		case api.RequestMove, api.RequestBan:
			req.Node = t.anyNode().Name()
			req.Group = t.anyLine().Name
		default:
			req.Group = t.anyLine().Name
		}
		t.request(t.commandNode(t.target), req)
		return nil
	}
}

// orderMaintenance puts a group, a node or the cluster into maintenance during the other faults.
func (t *actor) orderMaintenance() error {
	in := api.Request{Verb: api.RequestMaintenance}
	switch t.random.IntN(3) {
	case 0:
		in.Group = t.anyLine().Name
	case 1:
		in.Node = t.anyNode().Name()
	}
	out := api.Request{Verb: api.RequestReady, Group: in.Group, Node: in.Node}
	if in.Group != "" && t.random.IntN(2) == 0 {
		in.Verb = api.RequestUnmanage
		out.Verb = api.RequestManage
	}

	t.afterwards(func() error {
		return t.await(t.mix.timeout, func() error {
			if !t.request(t.nodes()[0], out) {
				return fmt.Errorf("the order %q is not acknowledged", out.Verb)
			}
			return nil
		})
	})
	t.request(t.commandNode(t.target), in)
	t.hold()
	return nil
}

func (t *actor) orderFence() error {
	victim := t.target
	if victim == t.witness {
		victim = t.anyNode()
	}
	t.request(t.anyNode(), api.Request{Verb: api.RequestFence, Node: victim.Name()})
	return nil
}

// toggleGuest returns a file that has the guest if the last acknowledged one has not, and the other way round. It is
// often the same as an earlier file.
func (t *actor) toggleGuest() *draft.File {
	f := t.active.Clone()
	f.Remove(guest)
	if !t.edits.Expects(guest, t.active.Has(guest)) {
		f.Add(guest, t.anyNode().Name())
	}
	t.logf("the new file has %s: %t", guest.Name(), f.Has(guest))
	return f
}

// forceReload gives all members a new file, also those that are off, and reloads their daemons.
func (t *actor) forceReload() error {
	f := t.toggleGuest()
	var reloads sync.WaitGroup
	reload := func() error {
		text := t.prepare(f)
		for _, m := range t.members {
			if err := nodefile.Volatile(m.Path(site.ConfigFile)).Write([]byte(text)); err != nil {
				return err
			}
		}
		t.edits.Supersede(guest, f.Has(guest))
		for _, m := range t.members {
			reloads.Go(func() { // without quorum this takes a while
				client := m.Dial()
				defer client.Close()
				_, _ = client.Reload(t.cluster.ctx, true) // the audit finds out whether it has worked
			})
		}
		return nil
	}
	t.afterwards(func() error { // for the nodes that were down or had no quorum
		if err := t.await(t.mix.timeout, t.checkCaughtUp); err != nil {
			return err
		}
		defer reloads.Wait() // a reload that is still on its way would overwrite the files of the next one
		return reload()
	})
	return reload()
}

// checkCaughtUp returns nil if all members are at the same entry of the log. One that is behind would overwrite a newer
// file with an applied configuration.
func (c *cluster) checkCaughtUp() error {
	v := c.fetchStatus()
	if len(v.silent) > 0 {
		return errors.New(v.String())
	}
	return v.checkSameEntry()
}

// forceApply gives a configuration to the cluster on one node, and repeats that afterwards unless it is acknowledged.
func (t *actor) forceApply() error {
	f := t.toggleGuest()
	apply := func(asked *site.Machine) error {
		path := t.newPath()
		if err := asked.Put(t.cluster.ctx, path, t.prepare(f), 0o600); err != nil {
			return err
		}
		out, err := asked.Output(t.cluster.ctx, "exec haven --json configure apply --force --no-wait --timeout 10s "+path+" 2>/dev/null")
		t.logf("configure apply on %s: %s", asked, out)
		if err != nil {
			return fmt.Errorf("the configuration is not in force: %w", err)
		}
		var applied control.Applied
		if err := json.Unmarshal([]byte(out), &applied); err != nil {
			return fmt.Errorf("read the result of configure apply: %w", err)
		}
		if applied.Alone {
			return errors.New("the other node may decide differently when the two meet again")
		}
		t.edits.Supersede(guest, f.Has(guest))
		return nil
	}
	if err := apply(t.commandNode(t.target)); err != nil {
		t.afterwards(func() error { return t.await(t.mix.timeout, func() error { return apply(t.nodes()[0]) }) })
	}
	return nil
}
