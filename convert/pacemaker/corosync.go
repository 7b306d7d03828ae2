package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
	"haven/internal/usertext"
	"haven/problem"
)

// readCorosync reads corosync.conf. A section becomes an element, and each "name: value" an nvpair in it. odd gets
// the lines that are no pairs.
func readCorosync(file File, odd *config.OddLines) (*element, error) {
	root := &element{File: file.Name, kind: "corosync.conf", consumed: true}
	newError := func(at problem.Place, what string) error {
		errs := problem.List{{Place: at, Headline: what, Fix: "pass a node's /etc/corosync/corosync.conf after the CIB"}}
		odd.Annotate(errs)
		return errs
	}

	if len(file.Text) > config.MaxFileSize {
		return nil, newError(root.Place, fmt.Sprintf("the file is larger than %d bytes", config.MaxFileSize))
	}

	at := root
	depth := 0
	for i, line := range strings.Split(string(usertext.Decode(file.Text)), "\n") {
		place := problem.Place{File: file.Name, Line: i + 1}
		line = strings.TrimSpace(line)
		section, opens := strings.CutSuffix(line, "{")
		name, value, pair := strings.Cut(line, ":")
		switch {
		case usertext.OddLineEnding(line) != "": // a first comment would hide the whole file
			return nil, newError(place, "the line has "+usertext.OddLineEnding(line)+"; save the file with Unix line endings")
		case line == "" || line[0] == '#':
		case opens && depth == maxDepth:
			return nil, newError(place, fmt.Sprintf("sections are nested more than %d deep", maxDepth))
		case opens:
			odd.Check(place, strings.TrimSpace(section))
			at = at.add(strings.TrimSpace(section), place)
			depth++
		case line == "}" && depth > 0:
			at = at.parent
			depth--
		case pair:
			at.add("nvpair", place).attrs = map[string]string{"name": strings.TrimSpace(name),
				"value": strings.TrimSpace(value)}
		default:
			odd.Check(place, line)
			return nil, newError(place, `this line is neither "name: value" nor the beginning or end of a section`)
		}
	}
	if depth > 0 {
		return nil, newError(at.Place, fmt.Sprintf("section %s is not closed", at))
	}
	return root, nil
}

// pairs returns the settings in a section of corosync.conf, the last first: in Corosync it overrides earlier ones.
func (e *element) pairs() settings {
	pairs := e.peek("nvpair")
	slices.Reverse(pairs)
	return pairs
}
