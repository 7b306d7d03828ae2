package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"haven/cluster/api"
	"haven/config"
	"haven/config/haventoml"
)

// replacement is a joining machine that has the name of an existing node.
type replacement struct {
	old, next  config.Node
	by         string
	text, base string // the active configuration, and its digest
}

// replace gives a dead node's name to a joining machine: it retires the old machine, changes the addresses if
// they differ, and sends the new one its file. Nothing is rolled back after an error: the node stays offline,
// and each step can be repeated.
func (ad *Admission) replace(ctx context.Context, r replacement, sendFile func(file string) error) error {
	name := r.old.Name
	switch {
	case r.old.Witness && !r.next.Witness:
		return fmt.Errorf("%s is a witness: replace it with haven join --witness, or give this host another name", name)
	case r.next.Witness && !r.old.Witness:
		return fmt.Errorf("%s is not a witness: replace it without --witness, or give this host another name", name)
	}

	text := r.text
	addressesChanged := !slices.Equal(r.old.Addresses, r.next.Addresses) || r.old.Port != r.next.Port || r.old.NAT != r.next.NAT
	if addressesChanged {
		var err error
		r.next.Votes = r.old.Votes
		text, err = haventoml.RewriteNode(text, r.next)
		if err != nil {
			return err
		}
	}

	result, err := ad.options.Request(ctx, api.Request{Verb: api.RequestReplace, Node: name, By: r.by})
	if err != nil {
		return err
	}
	if result.Code != api.CodeOK {
		return errors.New(result.Text)
	}
	if addressesChanged {
		if _, err := ad.applyText(ctx, r.by, text, r.base); err != nil {
			return err
		}
	}
	if err := sendFile(text); err != nil {
		return err
	}

	return ad.awaitJoin(ctx, func(st *api.Status) bool {
		return st.IsPresent(name) && st.Index > result.Index
	})
}
