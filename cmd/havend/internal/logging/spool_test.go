package logging

import (
	"bufio"
	"fmt"
	"io"
	"testing"
)

// TestSpool: neither writing nor the exit waits for a reader that has stalled. When it reads again,
// it learns how much is lost.
func TestSpool(t *testing.T) {
	r, w := io.Pipe()
	s := NewSpool(w, "%d lost\n")
	fmt.Fprintln(s, "first")
	if _, err := r.Read(make([]byte, 1)); err != nil { // the spool's goroutine now waits for the rest
		t.Fatal(err)
	}
	for range spoolLength + 7 {
		fmt.Fprintln(s, "line")
	}
	s.Flush()
	lines := bufio.NewScanner(r)
	for range 1 + spoolLength {
		lines.Scan()
	}
	fmt.Fprintln(s, "last")
	for _, want := range []string{"7 lost", "last"} {
		if lines.Scan(); lines.Text() != want {
			t.Errorf("got %q, want %q", lines.Text(), want)
		}
	}
}
