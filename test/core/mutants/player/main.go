// Command player plays one script for the mutants, and prints its transcript. It exits with 1 if an invariant is
// broken, with 2 after a panic or an error, and with 3 if only the transcript has changed.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"

	"haven/test/core/simulation"
)

func main() {
	breaks := flag.String("breaks", "", "the script fails only if it breaks this invariant, such as I32")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: player [-breaks INVARIANT] SCRIPT")
		os.Exit(2)
	}
	text, err := os.ReadFile(flag.Arg(0))
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	// The tests of package cluster cover the codec.
	opts := simulation.Options{Codec: 64, MaxWriteBurst: simulation.ScriptWriteBurst}
	if *breaks != "" {
		opts.Ignore = slices.DeleteFunc(slices.Clone(simulation.Invariants), func(other string) bool { return other == *breaks })
	}
	got, w := simulation.Play(string(text), opts)
	fmt.Print(got)
	switch broken := w.Violation(); {
	case broken != nil && (broken.Rule == "panic" || broken.Rule == "spin"):
		os.Exit(2)
	case *breaks != "" && (broken == nil || broken.Rule != *breaks):
	case broken != nil:
		os.Exit(1)
	case got != string(text):
		os.Exit(3)
	}
}
