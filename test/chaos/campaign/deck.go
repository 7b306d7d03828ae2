package campaign

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
)

// Deck deals kinds of faults in random order. Each comes once before any comes again, so that a short run has many
// different ones.
type Deck[F any] struct{ kinds []F }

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

// At returns the kind that a seed deals in a step. Steps count from 1.
func (d Deck[F]) At(seed uint64, step int) F {
	random := rand.New(rand.NewPCG(seed, 0))
	round, position := (step-1)/len(d.kinds), (step-1)%len(d.kinds)
	for range round {
		random.Perm(len(d.kinds))
	}
	return d.kinds[random.Perm(len(d.kinds))[position]]
}

// Any returns a random kind, without dealing it.
func (d Deck[F]) Any(random *rand.Rand) F { return d.kinds[random.IntN(len(d.kinds))] }
