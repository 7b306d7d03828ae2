package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"haven/control"
	"haven/internal/process"
	"haven/membership/rpc"
)

// A witness may be stolen. What it answers is shown, and decides nothing.

// namesWitness reports whether a name is that of a witness, or of nobody.
func (d *daemon) namesWitness(name string) bool {
	for _, n := range d.status.Load().Nodes {
		if n.Name == name {
			return n.Witness
		}
	}
	return true
}

// maxWitnessValues limits the lists in a witness's reply. Decoded, they take thirty times their size.
const maxWitnessValues = 1 << 17

// call is rpc.Endpoint.Call for a reply whose text may be shown. That of a witness cannot command a terminal.
func (d *daemon) call(ctx context.Context, to, method, arg string) (rpc.Reply, error) {
	r, err := d.rpc.Call(ctx, to, method, arg)
	if d.namesWitness(to) {
		if strings.Count(r.Text, ",") > maxWitnessValues {
			return rpc.Reply{}, fmt.Errorf("the answer of %s is too long", to)
		}
		r.Text = process.Printable(r.Text)
	}
	return r, err
}

// forDisplay returns a witness's diagnosis under its own name, and without anything that a terminal or tar would act on.
func forDisplay(witness string, e control.Diagnosis) control.Diagnosis {
	plain := process.Printable
	out := control.Diagnosis{
		Node: witness, Unknown: plain(e.Unknown), Timestamp: e.Timestamp, Version: plain(e.Version),
		Facts: map[string]string{}, Files: map[string]string{},
	}
	for _, f := range e.Findings {
		out.Findings = append(out.Findings,
			control.Finding{Check: plain(f.Check), Level: f.Level, Symptom: plain(f.Symptom), Cause: plain(f.Cause), Fix: plain(f.Fix)})
	}
	for name, value := range e.Facts {
		out.Facts[plain(name)] = plain(value)
	}
	for name, text := range e.Files {
		name = plain(name)
		if filepath.IsLocal(name) {
			out.Files[name] = text
		}
	}
	return out
}
