package rotation

import (
	"bytes"
	"crypto/hpke"
	"errors"
	"fmt"
	"slices"
	"sync"

	"haven/config/key"
)

// Keeper changes the keys of one machine. Its methods may be called from any goroutine, and may wait for the disk.
type Keeper struct {
	Ring    *key.Ring
	Witness bool // a rotation leaves this machine only witness keys
	// Ready returns an error unless the cluster has these members, and is not about to get others.
	Ready func(members []string) error
	Read  func() (key.Keys, error) // the key file
	Write func(key.Keys) error     // returns when the key file is on the disk
	// Changed is called after each change of the ring, before anybody is told of the change.
	Changed func(before key.Keys)

	mu     sync.Mutex
	claim  hpke.PrivateKey // nil: no rotation has claimed this machine
	newKey key.Keys        // the new key of that rotation, once it has arrived
}

// ErrClaimLost is returned to a rotation that another has superseded, or after a restart of the daemon.
var ErrClaimLost = errors.New("another haven key rotate has started, or the daemon has restarted or read a new key file")

// Handle carries out one step of a rotation. New keys are on the disk before they are used.
func (k *Keeper) Handle(r Request) (Answer, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.Ready(r.Members); err != nil {
		return Answer{}, err
	}
	if r.Step == Claim {
		claim, err := kem.GenerateKey()
		if err != nil {
			return Answer{}, err
		}
		k.claim = claim
		k.newKey = nil
		return Answer{Public: claim.PublicKey().Bytes(), Sending: k.Ring.Keys()[0].ID()}, nil
	}
	if k.claim == nil || !bytes.Equal(r.Public, k.claim.PublicKey().Bytes()) {
		return Answer{}, ErrClaimLost
	}
	next, err := k.advance(r)
	if err != nil {
		return Answer{}, err
	}
	if err := k.Write(next); err != nil {
		return Answer{}, err
	}
	k.setKeys(next)
	return Answer{}, nil
}

// advance advances the rotation by a step, and returns the keys to use from then on.
func (k *Keeper) advance(r Request) (key.Keys, error) {
	keys := slices.Clone(k.Ring.Keys())
	if k.Witness {
		keys = keys.Witness()
	}
	switch {
	case r.Step == Confirm:
		return keys, nil
	case r.Step == Accept && k.newKey == nil:
		newKey, err := k.decryptKey(r.Sealed)
		if err != nil {
			return nil, fmt.Errorf("the new key cannot be used: %w", err)
		}
		k.newKey = newKey
		// Failed rotations must not pile up keys. The first two always stay: the second may be the previous key, which
		// is still needed to decrypt older data.
		own := min(2, len(keys))
		inUse := slices.DeleteFunc(keys[own:], func(old key.Key) bool { return !slices.Contains(r.Keep, old.ID()) })
		return slices.Concat(keys[:own], inUse, newKey), nil
	case r.Step == Send && k.newKey != nil && keys[len(keys)-1] == k.newKey[0]:
		return slices.Concat(k.newKey, keys[:len(keys)-1]), nil
	case r.Step == Drop && k.newKey != nil && keys[0] == k.newKey[0]:
		k.claim = nil // for forward secrecy
		return k.newKey, nil
	}
	return nil, fmt.Errorf("step %q is out of sequence", r.Step)
}

func (k *Keeper) decryptKey(sealed []byte) (key.Keys, error) {
	text, err := hpke.Open(k.claim, kdf, aead, info, sealed)
	if err != nil {
		return nil, err
	}
	newKey, err := key.Parse(text)
	if err == nil && (len(newKey) != 1 || newKey.IsWitness() != k.Witness) {
		err = errors.New("the nodes disagree on whether this member is a witness")
	}
	return newKey, err
}

func (k *Keeper) setKeys(keys key.Keys) {
	before := k.Ring.Keys()
	k.Ring.Set(keys)
	k.Changed(before)
}

// Inspect calls visit with the key file's keys and those in use, while neither is being changed.
func (k *Keeper) Inspect(visit func(file, inUse key.Keys, err error)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	file, err := k.Read()
	visit(file, k.Ring.Keys(), err)
}

// Reload puts the key file in use if it has changed, unless allowed returns an error. That ends a rotation.
func (k *Keeper) Reload(allowed func(file, inUse key.Keys) error) (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	file, err := k.Read()
	switch {
	case err != nil || slices.Equal(file, k.Ring.Keys()):
		return false, err
	case file.IsWitness() && !k.Witness:
		return false, errors.New("it has a witness key, but this is a full node")
	}
	if err := allowed(file, k.Ring.Keys()); err != nil {
		return false, err
	}
	k.claim = nil
	k.setKeys(file)
	return true, nil
}
