package pacemaker

import (
	"fmt"
	"strings"

	"haven/problem"
)

// readCorosync reads corosync.conf. A section becomes an element, and each "name: value" an nvpair in it.
func readCorosync(file File) (*element, error) {
	root := &element{Place: problem.Place{File: file.Name}, kind: "corosync.conf", consumed: true}
	newError := func(at problem.Place, what string) error {
		return problem.List{{Place: at, Headline: what, Fix: "pass a node's /etc/corosync/corosync.conf after the CIB"}}
	}

	at := root
	depth := 0
	for i, line := range strings.Split(string(file.Text), "\n") {
		place := problem.Place{File: file.Name, Line: i + 1}
		line = strings.TrimSpace(line)
		section, opens := strings.CutSuffix(line, "{")
		name, value, pair := strings.Cut(line, ":")
		switch {
		case line == "" || line[0] == '#':
		case opens && depth < maxDepth:
			at = at.add(strings.TrimSpace(section), place)
			depth++
		case line == "}" && depth > 0:
			at = at.parent
			depth--
		case pair:
			at.add("nvpair", place).attrs = map[string]string{"name": strings.TrimSpace(name),
				"value": strings.TrimSpace(value)}
		default:
			return nil, newError(place, `this line is neither "name: value" nor the beginning or end of a section`)
		}
	}
	if depth > 0 {
		return nil, newError(at.Place, fmt.Sprintf("section %s is not closed", at))
	}
	return root, nil
}

// pairs returns the settings in a section of corosync.conf.
func (e *element) pairs() settings { return e.peek("nvpair") }
