// Package sample summarizes repeated measurements.
package sample

import (
	"fmt"
	"slices"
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
