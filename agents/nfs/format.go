package nfs

import (
	"fmt"
	"strconv"
	"strings"

	"haven/internal/diag"
)

// stateFormat numbers the layout of the files in the recovery state. A state without a number has format 1. The number
// does not cover the image's name and size, which must stay as they are for the number to be found.
const stateFormat = 1

// format returns the saved number, or 0 if it is missing or damaged.
func (s state) format() int {
	text, _ := s.file(formatFile).Read()
	format, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return format
}

// checkFormat refuses the state of a newer version. A server that misread it could give a client's lock to another.
func (s state) checkFormat() error {
	if format := s.format(); format > stateFormat {
		return diag.Errorf("a newer Haven has written it in format %d, and this version reads formats up to %d; upgrade Haven on this node",
			format, stateFormat)
	}
	return nil
}

func (s state) saveFormat() error {
	if s.format() == stateFormat {
		return nil
	}
	return s.file(formatFile).Write(fmt.Appendf(nil, "%d\n", stateFormat))
}
