package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"haven/internal/instance"
)

// locate fills in the flags that were not given, from the daemon's instance.
func locate(s *settings, f *flag.FlagSet, name, dir string) (err error) {
	s.instance, err = instance.Choose(name, dir)
	if err != nil {
		return err
	}

	defaults := map[string]string{
		"config":    s.instance.Config(),
		"key":       s.instance.Key(),
		"state-dir": s.instance.State(),
		"run-dir":   s.instance.Run(),
	}
	if text, err := os.ReadFile(s.instance.Listen()); err == nil {
		defaults["listen"] = strings.TrimSpace(string(text))
	}
	f.Visit(func(given *flag.Flag) { delete(defaults, given.Name) })
	for name, value := range defaults {
		if setErr := f.Set(name, value); setErr != nil { // only the value of listen can be invalid
			err = errors.Join(err, fmt.Errorf("%s: %w", s.instance.Listen(), setErr))
		}
	}
	return err
}

// served returns the address at which to serve metrics or the page. The instances of havend@.service
// open none: their clusters do not know of each other, and would choose the same ports.
func (s *settings) served(address string) string {
	if s.instance.Name != "" {
		return ""
	}
	return address
}
