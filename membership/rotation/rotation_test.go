package rotation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/config/key"
)

var machines = []Machine{{Name: "n1"}, {Name: "n2"}, {Name: "w1", Witness: true}}

// lab is three machines. It checks after each write that all would hear each other, with or without a reboot.
type lab struct {
	t     *testing.T
	first key.Key

	mu      sync.Mutex
	keepers map[string]*Keeper
	files   map[string]key.Keys
	ids     map[key.Key]key.ID // they take time to derive
	fails   func() bool        // whether a write fails
}

func newLab(t *testing.T) *lab {
	l := &lab{t: t, first: key.New(), keepers: map[string]*Keeper{}, files: map[string]key.Keys{}, ids: map[key.Key]key.ID{}}
	l.fails = func() bool { return false }
	for _, m := range machines {
		l.files[m.Name] = key.Keys{l.first} // the witness too: somebody has copied it there
		l.boot(m)
	}
	return l
}

func (l *lab) boot(m Machine) {
	l.keepers[m.Name] = &Keeper{
		Ring: key.NewRing(l.files[m.Name]), Witness: m.Witness,
		Ready: func([]string) error { return nil }, Changed: func(key.Keys) { l.check() },
		Read: func() (key.Keys, error) { return l.files[m.Name], nil },
		Write: func(keys key.Keys) error {
			if l.fails() {
				return errors.New("disk full")
			}
			l.files[m.Name] = keys
			if l.check(); l.fails() {
				return errors.New("written, but not synced")
			}
			return nil
		},
	}
}

func (l *lab) idsOf(keys key.Keys) (ids []key.ID) {
	for _, k := range keys {
		if l.ids[k] == "" {
			l.ids[k] = k.ID()
		}
		ids = append(ids, l.ids[k])
	}
	return ids
}

func (l *lab) check() {
	for _, a := range machines {
		for _, b := range machines {
			for _, ours := range []key.Keys{l.files[a.Name], l.keepers[a.Name].Ring.Keys()} {
				for _, theirs := range []key.Keys{l.files[b.Name], l.keepers[b.Name].Ring.Keys()} {
					if a != b && !key.Compatible(l.idsOf(ours), l.idsOf(theirs)) || len(ours) > 2+len(machines)+1 {
						l.t.Errorf("%s has %v, and %s has %v", a.Name, ours, b.Name, theirs)
					}
				}
			}
		}
	}
}

func (l *lab) call(_ context.Context, machine string, r Request) (Answer, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keepers[machine].Handle(r)
}

func rotate(call func(context.Context, string, Request) (Answer, error)) (key.ID, error) {
	return Rotation{Machines: machines, Call: call, Done: func(context.Context, Step) error { return nil }}.Run(context.Background())
}

func (l *lab) finish() {
	l.fails = func() bool { return false }
	id, err := rotate(l.call)
	if err != nil || id == l.first.ID() {
		l.t.Fatalf("key %s, %v", id, err)
	}
	for _, m := range machines {
		if keys := l.files[m.Name]; len(keys) != 1 || keys[0].ID() != id || keys.IsWitness() != m.Witness ||
			!slices.Equal(keys, l.keepers[m.Name].Ring.Keys()) {
			l.t.Errorf("%s has %v, want %s", m.Name, keys, id)
		}
	}
}

// Rotations overlap, requests come late, twice or never, answers get lost, disks fail, and machines reboot.
func TestNobodyIsEverLockedOut(t *testing.T) {
	for seed := range uint64(25) {
		synctest.Test(t, func(t *testing.T) {
			l, dice := newLab(t), rand.New(rand.NewPCG(seed, 0))
			roll := func(n int) int {
				l.mu.Lock()
				defer l.mu.Unlock()
				return dice.IntN(n)
			}
			l.fails = func() bool { return dice.IntN(60) == 0 }
			var all sync.WaitGroup
			faulty := func(ctx context.Context, machine string, r Request) (Answer, error) {
				time.Sleep(time.Duration(roll(1 << roll(10))))
				switch roll(40) {
				case 0:
					l.mu.Lock()
					l.boot(machines[dice.IntN(len(machines))])
					l.mu.Unlock()
				case 1, 2:
					all.Go(func() { time.Sleep(time.Duration(roll(2000))); _, _ = l.call(ctx, machine, r) })
					if roll(2) == 0 {
						return Answer{}, errors.New("no answer")
					}
				}
				return l.call(ctx, machine, r)
			}
			for range 12 {
				all.Go(func() { time.Sleep(time.Duration(roll(6000))); _, _ = rotate(faulty) })
			}
			all.Wait()
			l.finish()
		})
	}
}

// The later rotation has read n2 before the earlier one began. It must not drop what that one has sent with since.
func TestOvertakenClaimChangesNothing(t *testing.T) {
	l := newLab(t)
	overtaken := make(chan struct{})
	_, err := rotate(func(ctx context.Context, machine string, r Request) (Answer, error) {
		if r.Step == Claim && machine != "n2" {
			<-overtaken
		}
		answer, err := l.call(ctx, machine, r)
		if r.Step == Claim && machine == "n2" {
			_, _ = rotate(l.failingAt(Send, "n1"))
			close(overtaken)
		} else if r.Step == Accept {
			t.Error("it goes on without the claim on n2")
		}
		return answer, err
	})
	if !errors.Is(err, ErrClaimLost) || !strings.Contains(err.Error(), "n2") {
		t.Error(err)
	}
	l.finish()
}

func (l *lab) failingAt(step Step, on string) func(context.Context, string, Request) (Answer, error) {
	return func(ctx context.Context, machine string, r Request) (Answer, error) {
		if r.Step == step && machine == on {
			return Answer{}, errors.New("no answer")
		}
		return l.call(ctx, machine, r)
	}
}

func TestFailedRotationsDoNotPileUp(t *testing.T) {
	l := newLab(t)
	for i := range 30 {
		if _, err := rotate(l.failingAt([]Step{Accept, Send, Drop}[i/10], machines[i%2].Name)); err == nil {
			t.Fatal("no error")
		}
	}
	l.finish()
}

func TestRecordingHasNoKey(t *testing.T) {
	l := newLab(t)
	var mu sync.Mutex
	var recorded []Request
	_, err := rotate(func(ctx context.Context, machine string, r Request) (Answer, error) {
		mu.Lock()
		defer mu.Unlock()
		recorded = append(recorded, r)
		return l.call(ctx, machine, r)
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range recorded {
		text, _ := json.Marshal(r)
		for _, m := range machines {
			if secret := l.files[m.Name].Text(); bytes.Contains(append(text, r.Sealed...), secret[len(secret)-40:len(secret)-2]) {
				t.Errorf("step %s shows the key of %s", r.Step, m.Name)
			}
			if _, err := l.call(t.Context(), m.Name, r); r.Step != Claim && !errors.Is(err, ErrClaimLost) {
				t.Errorf("%s takes the recorded step %s: %v", m.Name, r.Step, err)
			}
		}
	}
}
