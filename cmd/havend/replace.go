package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/control/health"
)

// replacement is a guest that has the name of a node.
type replacement struct {
	old, next  config.Node
	by         string
	text, base string // the configuration in force, and its digest
}

// replace gives a dead node's name to a guest: it gives the old machine up, changes the addresses if
// they differ, and hands the guest its file. Nothing is undone after an error. The node is away as it
// was before, and each step can be repeated.
func (d *daemon) replace(ctx context.Context, r replacement, hand func(file string) error) error {
	name := r.old.Name
	switch {
	case r.old.Witness && !r.next.Witness:
		return fmt.Errorf("%s is a witness: replace it with haven join --witness, or give this machine another name", name)
	case r.next.Witness && !r.old.Witness:
		return fmt.Errorf("%s is no witness: replace it without --witness, or give this machine another name", name)
	}
	text := r.text
	moves := !slices.Equal(r.old.Addresses, r.next.Addresses) || r.old.Port != r.next.Port || r.old.NAT != r.next.NAT
	if moves {
		var err error
		r.next.Votes = r.old.Votes
		text, err = config.RewriteNode(text, r.next)
		if err != nil {
			return err
		}
	}
	result, err := d.Order(ctx, api.Order{Verb: api.OrderReplace, Node: name, By: r.by})
	if err == nil && result.Code != api.CodeOK {
		err = errors.New(result.Text)
	}
	if err == nil && moves {
		_, err = d.change(ctx, r.by, text, r.base)
	}
	if err == nil {
		err = hand(text)
	}
	if err != nil {
		return err
	}
	return d.awaitGuest(ctx, func(st *api.Status) bool {
		return st.Index > result.Index && slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Name == name && health.Present(n) })
	})
}
