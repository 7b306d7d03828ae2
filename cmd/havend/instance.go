package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"haven/internal/instance"
)

// applyInstanceDefaults fills in the flags that were not given, from the daemon's instance.
func applyInstanceDefaults(s *Settings, f *flag.FlagSet, name, dir string) (err error) {
	s.Instance, err = instance.Choose(name, dir)
	if err != nil {
		return err
	}

	defaults := map[string]string{
		"config":    s.Instance.Config(),
		"key":       s.Instance.Key(),
		"state-dir": s.Instance.State(),
		"run-dir":   s.Instance.Run(),
	}
	if text, err := os.ReadFile(s.Instance.Listen()); err == nil {
		defaults["listen"] = strings.TrimSpace(string(text))
	}
	f.Visit(func(given *flag.Flag) { delete(defaults, given.Name) })
	for name, value := range defaults {
		if setErr := f.Set(name, value); setErr != nil { // only the value of listen can be invalid
			err = errors.Join(err, fmt.Errorf("%s: %w", s.Instance.Listen(), setErr))
		}
	}
	return err
}

// ServeAddress returns the address at which to serve metrics or the page. The instances of havend@.service
// open none: their clusters do not know of each other, and would choose the same ports.
func (s *Settings) ServeAddress(address string) string {
	if s.Instance.Name != "" {
		return ""
	}
	return address
}
