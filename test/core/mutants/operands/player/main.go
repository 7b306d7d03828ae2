// Command player plays one script for the generated mutants, and prints its transcript. It exits with 1 if an
// invariant is broken, with 2 after a panic or an error, and with 3 if only the transcript has changed.
package main

import (
	"fmt"
	"os"

	"haven/test/core/simulation"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: player SCRIPT")
		os.Exit(2)
	}
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	// The tests of package cluster cover the codec.
	got, w := simulation.Play(string(text), simulation.Options{Codec: 64, MaxWriteBurst: simulation.ScriptWriteBurst})
	fmt.Print(got)
	switch broken := w.Violation(); {
	case broken != nil && (broken.Rule == "panic" || broken.Rule == "spin"):
		os.Exit(2)
	case broken != nil:
		os.Exit(1)
	case got != string(text):
		os.Exit(3)
	}
}
