package campaign

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
)

// Deck deals kinds of faults in random order. Each comes once before any comes again, so that a short run has many
// different ones. A copy of a new deck is independent of it.
type Deck[F any] struct {
	kinds []F
	order []int // the indexes that are left of this round
}

// NewDeck returns a deck of the kinds whose names match. It is an error if none does.
func NewDeck[F any](kinds []F, name func(F) string, only *regexp.Regexp) (Deck[F], error) {
	var d Deck[F]
	var names []string
	for _, kind := range kinds {
		names = append(names, name(kind))
		if only.MatchString(name(kind)) {
			d.kinds = append(d.kinds, kind)
		}
	}
	if len(d.kinds) == 0 {
		return d, fmt.Errorf("-only matches none of %q", slices.Compact(names))
	}
	return d, nil
}

// Deal returns the next kind. It uses random only to shuffle, at the beginning of a round.
func (d *Deck[F]) Deal(random *rand.Rand) F {
	if len(d.order) == 0 {
		d.order = random.Perm(len(d.kinds))
	}
	kind := d.kinds[d.order[0]]
	d.order = d.order[1:]
	return kind
}

// Any returns a random kind, without dealing it.
func (d *Deck[F]) Any(random *rand.Rand) F { return d.kinds[random.IntN(len(d.kinds))] }

// At returns the kind of a step, for a program that deals one in each step. It does not change the deck.
func (d *Deck[F]) At(seed uint64, step int) (kind F) {
	fresh := Deck[F]{kinds: d.kinds}
	random := rand.New(rand.NewPCG(seed, 0))
	for range step {
		kind = fresh.Deal(random)
	}
	return kind
}
