// Package rotation replaces the cluster's key while every daemon runs.
//
// The invariant is that every machine accepts the key that any other sends with. So there are three steps, and each is
// on every machine's disk before the next begins anywhere: all accept the new key, all send with it, all drop the
// others. A rotation may end at any point. The next rotation starts from whatever it finds, with a new key of its own.
//
// A rotation first claims every machine, and a machine obeys only its newest claim. Nothing changes before
// all have confirmed the claim. So of two concurrent rotations, the earlier fails once the later has begun.
//
// The new key travels under a key pair that each machine makes for the claim, and keeps only in memory (HPKE with
// X25519, RFC 9180). The old key and a recording of the traffic do not reveal the new key.
package rotation

import (
	"context"
	"crypto/ecdh"
	"crypto/hpke"
	"errors"
	"fmt"
	"slices"
	"sync"

	"haven/config/key"
)

// Step is what a rotation asks of every machine.
type Step string

// The steps, in order.
const (
	Claim   Step = "claim"   // obey this rotation only
	Confirm Step = "confirm" // write the keys in use: the claim still holds, and the file can be written
	Accept  Step = "accept"  // accept the new key too
	Send    Step = "send"    // send with the new key
	Drop    Step = "drop"    // drop all other keys
)

// Request is one step for one machine. Its transport must be authenticated.
type Request struct {
	Step Step `json:"step"`
	// Members names all machines of the cluster, sorted. A machine that joins meanwhile would miss a step.
	Members []string `json:"members"`
	Public  []byte   `json:"public,omitempty"` // from the answer to Claim; it names the claim
	Sealed  []byte   `json:"sealed,omitempty"` // Accept: the new key, encrypted to Public
	Keep    []key.ID `json:"keep,omitempty"`   // Accept: the keys that any machine sends with
}

// Answer is a machine's answer to Claim.
type Answer struct {
	Public  []byte `json:"public,omitempty"`
	Sending key.ID `json:"sending,omitempty"`
}

// Machine is a node or a witness that takes part.
type Machine struct {
	Name    string
	Witness bool // the machine gets only the witness key
}

// Rotation is one attempt to replace the key.
type Rotation struct {
	Machines []Machine
	Members  []string // see Request; includes the machines that do not take part
	// Call has a machine's Keeper handle a request. It must have a deadline, and is called concurrently.
	Call func(ctx context.Context, machine string, r Request) (Answer, error)
	// Done is called when all machines have taken a step. An error ends the rotation after that step.
	Done func(ctx context.Context, s Step) error
}

// The cipher suite of HPKE.
var (
	kem  = hpke.DHKEM(ecdh.X25519())
	kdf  = hpke.HKDFSHA256()
	aead = hpke.AES256GCM()
	info = []byte("haven key rotation")
)

// Run makes a new key, and takes all machines through the steps. An error names the machines that have failed.
func (r Rotation) Run(ctx context.Context) (key.ID, error) {
	newKey := key.New()
	claims := make([]Answer, len(r.Machines))
	var sending []key.ID
	for _, step := range []Step{Claim, Confirm, Accept, Send, Drop} {
		err := r.forEachMachine(func(i int, m Machine) (err error) {
			request := Request{Step: step, Members: r.Members, Public: claims[i].Public}
			switch step {
			case Claim:
				claims[i], err = r.Call(ctx, m.Name, request)
				return err
			case Accept:
				request.Keep = sending
				request.Sealed, err = sealFor(m, newKey, request.Public)
				if err != nil {
					return err
				}
			}
			_, err = r.Call(ctx, m.Name, request)
			return err
		})
		if err == nil {
			err = r.Done(ctx, step)
		}
		if err != nil {
			return "", err
		}
		for _, c := range claims {
			if !slices.Contains(sending, c.Sending) {
				sending = append(sending, c.Sending)
			}
		}
	}
	return newKey.ID(), nil
}

func (r Rotation) forEachMachine(do func(int, Machine) error) error {
	failures := make([]error, len(r.Machines))
	var all sync.WaitGroup
	for i, m := range r.Machines {
		all.Go(func() {
			if err := do(i, m); err != nil {
				failures[i] = fmt.Errorf("%s: %w", m.Name, err)
			}
		})
	}
	all.Wait()
	return errors.Join(failures...)
}

func sealFor(m Machine, k key.Key, public []byte) ([]byte, error) {
	if m.Witness {
		k = k.Witness()
	}
	to, err := kem.NewPublicKey(public)
	if err != nil {
		return nil, fmt.Errorf("its response has no usable public key: %w", err)
	}
	return hpke.Seal(to, kdf, aead, info, key.Keys{k}.Text())
}
