// Package golden runs tests written as text: a file of cases, each an input
// and the output expected of it.
//
//	=== name of the case
//	input
//	---
//	output
//
// go test -update rewrites the outputs; the inputs stay. Tables does the same for the tables of a page.
package golden

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the expected outputs again")

// Run runs every case of the file as a subtest. A file without cases fails.
func Run(t *testing.T, path string, f func(t *testing.T, name, input string) string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	head, rest, ok := strings.Cut("\n"+string(text), "\n=== ")
	if !ok {
		t.Fatalf("%s has no cases", path)
	}

	var b strings.Builder
	b.WriteString(strings.TrimPrefix(head+"\n", "\n"))
	for c := range strings.SplitSeq(rest, "\n=== ") {
		name, body, _ := strings.Cut(c, "\n")
		input, want, found := strings.Cut("\n"+body+"\n", "\n---\n")
		input = strings.TrimPrefix(input, "\n") + "\n"
		if !found {
			input = strings.TrimRight(input, "\n") + "\n"
		}
		got := "(not run)"
		t.Run(name, func(t *testing.T) {
			got = strings.TrimRight(f(t, name, input), "\n")
			if want := strings.TrimRight(want, "\n"); got != want && !*update {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
		b.WriteString("=== " + name + "\n" + input + "---\n" + got + "\n\n")
	}

	if *update && !t.Failed() {
		if err := os.WriteFile(path, []byte(strings.TrimRight(b.String(), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
