package main

import (
	"errors"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const progressInterval = 10 * time.Second

// search looks for a test that catches each of its mutants.
type search struct {
	mutants []*mutant
	tests   []*test // in the order in which they are tried
	workers int

	mu       sync.Mutex
	caught   map[*mutant]catch
	loggedAt time.Time
}

type catch struct {
	test    *test
	outcome outcome
}

func newSearch(mutants []*mutant, tests []*test, workers int) *search {
	return &search{mutants: mutants, tests: tests, workers: workers, caught: map[*mutant]catch{}}
}

// tryRecorded tries each mutant against the test that has caught it before.
func (s *search) tryRecorded(record list, orphans []string) error {
	byTest := map[string][]*mutant{}
	for _, m := range s.mutants {
		for _, name := range record.guesses(m, orphans) {
			byTest[name] = append(byTest[name], m)
		}
	}
	return s.eachTest(func(t *test) error { return s.try(t, s.uncaught(byTest[t.name])) })
}

// explore tries mutants against the tests in which their operands are decisive, until all these mutants are caught.
func (s *search) explore(mutants []*mutant) error {
	log.Printf("searching for tests that catch %d mutants", len(mutants))
	for _, m := range mutants[:min(len(mutants), 20)] { // the search can take minutes
		log.Printf("  %s", m.name())
	}
	return s.eachTest(func(t *test) error {
		remaining := s.uncaught(mutants)
		if len(remaining) == 0 {
			return nil
		}
		if err := t.watch(); err != nil {
			return err
		}
		return s.try(t, slices.DeleteFunc(remaining, func(m *mutant) bool { return !t.decisive[m.id] }))
	})
}

// eachTest calls f for the tests, on all workers. A broken test is logged, and any other error ends its worker.
func (s *search) eachTest(f func(*test) error) error {
	errs := make([]error, s.workers)
	var next atomic.Int64
	var workers sync.WaitGroup
	for worker := range s.workers {
		workers.Go(func() {
			for errs[worker] == nil {
				i := int(next.Add(1)) - 1
				if i >= len(s.tests) {
					return
				}
				s.logProgress(i)
				if err := f(s.tests[i]); errors.Is(err, errBroken) {
					log.Printf("%s is left out: %v", s.tests[i].name, err)
				} else {
					errs[worker] = err
				}
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

func (s *search) logProgress(testsBegun int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.loggedAt) >= progressInterval {
		s.loggedAt = time.Now()
		log.Printf("%d of %d mutants are caught after %d of %d tests", len(s.caught), len(s.mutants), testsBegun, len(s.tests))
	}
}

// try runs a test under each of the mutants, and notes which of them the test catches.
func (s *search) try(t *test, mutants []*mutant) error {
	failures, err := t.failures(mutants, 1)
	if err != nil {
		return err
	}
	var doubtful []*mutant
	for m, failure := range failures {
		// The verdict of a simulation does not depend on the machine. A crash or the failure of a unit test may do so.
		if t.isScript && failure != crashed {
			s.noteCatch(m, catch{t, failure})
		} else {
			doubtful = append(doubtful, m)
		}
	}
	confirmed, err := t.failures(doubtful, 3)
	if err != nil {
		return err
	}
	for _, m := range doubtful {
		if failure, ok := confirmed[m]; ok {
			s.noteCatch(m, catch{t, failure})
		} else {
			log.Printf("%s has failed only once, which does not count, under %s", t.name, m.name())
		}
	}
	return nil
}

func (s *search) noteCatch(m *mutant, c catch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.caught[m] = c
}

// uncaught returns a new slice with those of the mutants that no test has caught yet.
func (s *search) uncaught(mutants []*mutant) []*mutant {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(mutants), func(m *mutant) bool { return s.caught[m].test != nil })
}
