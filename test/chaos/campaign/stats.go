package campaign

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/test/bench/sample"
)

// Stats are the rows of the table that ends a run. It is sorted by name, so related rows should begin with the same
// word. The zero value is ready, and safe for concurrent use.
type Stats struct {
	mu   sync.Mutex
	rows map[string]*row
}

type row struct {
	number int
	times  []time.Duration
}

// Count counts an event.
func (s *Stats) Count(name string) { s.Add(name, 1) }

// Add counts n events.
func (s *Stats) Add(name string, n int) {
	s.update(name, func(r *row) { r.number += n })
}

// Peak keeps the highest value.
func (s *Stats) Peak(name string, value int) {
	s.update(name, func(r *row) { r.number = max(r.number, value) })
}

// Time counts an event with its duration. The table shows the median and the worst.
func (s *Stats) Time(name string, took time.Duration) {
	s.update(name, func(r *row) {
		r.number++
		r.times = append(r.times, took)
	})
}

func (s *Stats) update(name string, change func(*row)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rows == nil {
		s.rows = map[string]*row{}
	}
	if s.rows[name] == nil {
		s.rows[name] = &row{}
	}
	change(s.rows[name])
}

func (s *Stats) table(title string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var text strings.Builder
	table := sample.NewTable(&text)
	fmt.Fprintf(table, "%s\tnumber\tmedian\tworst\n", title)
	for _, name := range slices.Sorted(maps.Keys(s.rows)) {
		fmt.Fprintf(table, "%s\t%d\t%s\n", name, s.rows[name].number, sample.MedianAndWorst(s.rows[name].times))
	}
	table.Flush()
	return text.String()
}
