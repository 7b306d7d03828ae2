package main

import (
	"cmp"
	"errors"
	"log"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"haven/test/mutants/operands/probe"
)

// search looks for a test that catches each of its mutants.
type search struct {
	mutants  []*mutant
	tests    []*test
	workers  int
	deadline time.Time // zero if there is none
	resume   bool      // whether to skip the trials of earlier searches

	mu       sync.Mutex
	caught   map[*mutant]catch
	survived map[trial]survival
	pool     map[*mutant]int // see tryTogether
}

type catch struct {
	test    *test
	outcome outcome
}

type trial struct {
	mutant *mutant
	test   *test
}

// survival says how well it is known that a mutant survives a test.
type survival int

const (
	untried survival = iota
	inPool           // another mutant of the pool may have hidden this one
	alone
)

func newSearch(mutants []*mutant, tests []*test, workers int) *search {
	return &search{
		mutants:  mutants,
		tests:    tests,
		workers:  workers,
		caught:   map[*mutant]catch{},
		survived: map[trial]survival{},
		pool:     map[*mutant]int{},
	}
}

// each calls f for the items, on all workers, until the deadline or an error. A broken test does not stop the others.
func each[T any](s *search, items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var next atomic.Int64
	var workers sync.WaitGroup
	for range s.workers {
		workers.Go(func() {
			for s.deadline.IsZero() || time.Now().Before(s.deadline) {
				i := int(next.Add(1)) - 1
				if i >= len(items) {
					return
				}
				err := f(items[i])
				if errors.As(err, &brokenError{}) {
					log.Printf("%v, and is left out", err)
				} else if err != nil {
					errs[i] = err
					return
				}
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

// try runs a test with the given mutants switched on together, records what that proves, and reports whether the test fails.
func (s *search) try(t *test, mutants ...*mutant) (bool, error) {
	r, err := t.try(mutants...)
	if err != nil {
		return false, err
	}
	if r.outcome != passed && len(mutants) == 1 {
		confirmed, err := t.confirm(mutants[0], r.outcome)
		if err != nil {
			return false, err
		}
		if !confirmed {
			log.Printf("%s has failed only once, which does not count, under %s", t.name, mutants[0].name())
			r.outcome = passed
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.outcome == passed {
		how := inPool
		if len(mutants) == 1 {
			how = alone
		}
		for _, m := range mutants {
			s.survived[trial{m, t}] = how
		}
	} else if len(mutants) == 1 {
		s.caught[mutants[0]] = catch{t, r.outcome}
	}
	return r.outcome != passed, nil
}

func (s *search) isCaught(m *mutant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.caught[m].test != nil
}

// tryRecorded tries each mutant against the test that has caught it before.
func (s *search) tryRecorded(record list, orphans []string) error {
	byTest := map[string][]*mutant{}
	for _, m := range s.mutants {
		for _, name := range record.guesses(m, orphans) {
			byTest[name] = append(byTest[name], m)
		}
	}
	return each(s, s.tests, func(t *test) error {
		for _, m := range slices.DeleteFunc(byTest[t.name], s.isCaught) {
			if err := t.measure(); err != nil {
				return err
			}
			if _, err := s.try(t, m); err != nil {
				return err
			}
		}
		return nil
	})
}

// explore tries mutants against the tests in which their operands are decisive. Each mutant gets some tries of its
// own. Most of those that remain survive every test, so they are then tried together.
func (s *search) explore(mutants []*mutant, tries int) error {
	log.Printf("watching %d tests, to search for %d mutants", len(s.tests), len(mutants))
	if err := each(s, s.tests, (*test).watch); err != nil {
		return err
	}
	if s.resume {
		s.loadTrials()
	}
	focus := s.focus()
	for round := range tries {
		log.Printf("%d mutants are caught; beginning round %d", len(s.caught), round+1)
		err := each(s, mutants, func(m *mutant) error {
			t := s.mostPromising(m, focus)
			if t == nil {
				return nil
			}
			_, err := s.try(t, m)
			return err
		})
		if err != nil {
			return err
		}
	}
	log.Printf("%d mutants are caught; trying the others together", len(s.caught))
	cheapestFirst := slices.SortedFunc(slices.Values(s.tests), func(a, b *test) int { return cmp.Compare(a.Cost, b.Cost) })
	if err := each(s, cheapestFirst, func(t *test) error { return s.tryTogether(t, mutants) }); err != nil {
		return err
	}
	return s.saveTrials()
}

// loadTrials takes over which mutants have survived which tests in earlier searches.
func (s *search) loadTrials() {
	for _, t := range s.tests {
		for _, m := range s.mutants {
			if how := t.Trials[m.id]; how > s.survived[trial{m, t}] {
				s.survived[trial{m, t}] = how
			}
		}
	}
}

// saveTrials lets the next search continue where this one has ended.
func (s *search) saveTrials() error {
	for tried, how := range s.survived {
		t := tried.test
		if t.Trials == nil {
			t.Trials = map[int]survival{}
		}
		t.Trials[tried.mutant.id] = how
	}
	for _, t := range s.tests {
		if len(t.Trials) == 0 {
			continue
		}
		if err := t.saveBaseline(); err != nil {
			return err
		}
	}
	return nil
}

// subject is a function, or a whole file, in a test.
type subject struct {
	test           *test
	file, function string
}

// focus estimates how much each test is about each function and file: operands count the more, the fewer other tests they decide.
func (s *search) focus() map[subject]float64 {
	focus := map[subject]float64{}
	for _, m := range s.mutants {
		tests := s.decisiveTests(m)
		for _, t := range tests {
			if t.Watched == probe.Exactly {
				focus[subject{t, m.file, m.function}] += 1 / float64(len(tests))
				focus[subject{t, m.file, ""}] += 1 / float64(len(tests))
			}
		}
	}
	return focus
}

func (s *search) decisiveTests(m *mutant) []*test {
	return slices.DeleteFunc(slices.Clone(s.tests), func(t *test) bool { return !t.Decisive[m.id] })
}

// isOpen reports whether trying the mutant against the test in this way could still tell anything. The caller holds s.mu.
func (s *search) isOpen(m *mutant, t *test, how survival) bool {
	return s.caught[m].test == nil && t.Decisive[m.id] && s.survived[trial{m, t}] < how
}

// mostPromising returns the test to try next for a mutant, or nil.
func (s *search) mostPromising(m *mutant, focus map[subject]float64) *test {
	s.mu.Lock()
	defer s.mu.Unlock()
	var best *test
	bestScore := 0.0
	for _, t := range s.tests {
		if !s.isOpen(m, t, alone) {
			continue
		}
		promise := 1e-5 + focus[subject{t, m.file, m.function}] + focus[subject{t, m.file, ""}]/10
		if score := math.Sqrt(promise) / t.Cost.Seconds(); score > bestScore {
			best, bestScore = t, score
		}
	}
	return best
}

// tryTogether runs a test with a whole pool of mutants switched on, and bisects the pool if the test fails. A mutant
// counts as caught only if it fails the test alone. One that fails only in company moves to the next pool.
func (s *search) tryTogether(t *test, mutants []*mutant) error {
	for {
		pool := s.nextPool(t, mutants)
		if len(pool) == 0 {
			return nil
		}
		culprit, err := s.bisect(t, pool)
		if err != nil {
			return err
		}
		if culprit == nil || s.isCaught(culprit) {
			continue
		}
		if _, err := s.try(t, culprit); err != nil {
			return err
		}
		s.mu.Lock()
		s.pool[culprit]++
		s.mu.Unlock()
	}
}

// nextPool returns the mutants of one pool that the test could still catch.
func (s *search) nextPool(t *test, mutants []*mutant) []*mutant {
	s.mu.Lock()
	defer s.mu.Unlock()
	var pool []*mutant
	for _, m := range mutants {
		if s.isOpen(m, t, inPool) && (len(pool) == 0 || s.pool[m] == s.pool[pool[0]]) {
			pool = append(pool, m)
		}
	}
	return pool
}

// bisect returns the mutant that makes the test fail when it joins those before it, or nil if the whole pool passes.
func (s *search) bisect(t *test, pool []*mutant) (*mutant, error) {
	if failed, err := s.try(t, pool...); !failed {
		return nil, err
	}
	passing, failing := 0, len(pool)
	for failing-passing > 1 {
		middle := (passing + failing) / 2
		failed, err := s.try(t, pool[:middle]...)
		switch {
		case err != nil:
			return nil, err
		case failed:
			failing = middle
		default:
			passing = middle
		}
	}
	return pool[passing], nil
}
