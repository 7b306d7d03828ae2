// Package sample summarizes repeated measurements.
package sample

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"
)

// Median returns the middle value, or the mean of the two in the middle. It panics if there are no values.
func Median[T time.Duration | float64](values []T) T {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// MedianAndWorst returns two cells of a table, separated by a tab. Without times they are dashes.
func MedianAndWorst(times []time.Duration) string {
	if len(times) == 0 {
		return "-\t-"
	}
	return fmt.Sprintf("%.2f s\t%.2f s", Median(times).Seconds(), slices.Max(times).Seconds())
}

// LongestGap returns the longest interval between two consecutive times, which must be sorted, and its end.
func LongestGap(times []time.Time) (longest time.Duration, end time.Time) {
	for i := 1; i < len(times); i++ {
		if gap := times[i].Sub(times[i-1]); gap > longest {
			longest = gap
			end = times[i]
		}
	}
	return longest, end
}

// NewTable returns a writer that aligns cells which are separated by tabs. It writes to out when it is flushed.
func NewTable(out io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(out, 0, 0, 2, ' ', 0) }
