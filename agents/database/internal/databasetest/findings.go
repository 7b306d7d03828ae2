package databasetest

import (
	"context"
	"fmt"
	"os"
	"strings"

	"haven/agents/database"
)

// ExpectFindings waits until an inspection, with its validation, has one finding or unfit setting for each text. A text
// is a part of "CODE: CAUSE | OUTPUT | FIX". It returns the inspection.
func (n *Node) ExpectFindings(want ...string) (found database.Inspection) {
	n.t.Helper()
	n.Until("Inspect", func(ctx context.Context) (err error) {
		found, err = n.Inspect(ctx)
		if err != nil {
			return err
		}
		if found.Validation.Run != nil {
			invalid, err := found.Validation.Run(ctx)
			if err != nil {
				return err
			}
			found.Findings = append(found.Findings, invalid...)
		}
		var got []string
		for _, f := range found.Findings {
			got = append(got, fmt.Sprintf("%s: %s | %s | %s", f.Code, f.Cause, f.Output, f.Fix))
		}
		for _, s := range found.Unfit {
			got = append(got, fmt.Sprintf("%s: %s", s.Code, s))
		}
		matches := len(got) == len(want)
		for _, text := range want {
			matches = matches && strings.Contains(strings.Join(got, "\n"), text)
		}
		if !matches {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
	return found
}

// ExpectInvalid checks that Validate finds one error, of whose "CAUSE | OUTPUT" want is a part. If want is empty, it must
// find none.
func (n *Node) ExpectInvalid(want string) {
	n.t.Helper()
	n.Do("Validate", func(ctx context.Context) error {
		found, err := n.Validate(ctx)
		switch {
		case err != nil, want == "" && len(found) == 0:
			return err
		case want != "" && len(found) == 1 && strings.Contains(fmt.Sprintf("%s | %s", found[0].Cause, found[0].Output), want):
			return nil
		}
		return fmt.Errorf("got %+v, want %q", found, want)
	})
}

// AppendToFile adds text to a file at a path of the distribution. restore brings its earlier contents back.
func (n *Node) AppendToFile(name, text string) (restore func()) {
	n.t.Helper()
	old, err := os.ReadFile(n.Path(name))
	n.must(err)
	n.WriteFile(name, string(old)+text)
	return func() { n.WriteFile(name, string(old)) }
}
