package drbd

import (
	"fmt"
	"slices"
	"strings"
)

// withFencing returns the text of a file in which a resource has the policy resource-and-stonith and Haven's handler. What
// they replace stays as a comment, and all else as it is. haven is the path of the command. ok is false if the text has no
// section for the resource.
func withFencing(text, resource, haven string, isVersion8 bool) (edited string, ok bool) {
	section := "net"
	if isVersion8 {
		section = "disk"
	}
	policy := option{section: section, names: []string{"fencing"}, value: freezeWrites}
	handler := option{section: "handlers", names: []string{"fence-peer", "outdate-peer"}, value: fmt.Sprintf("%q", haven+" drbd fence-peer")}
	withPolicy, ok := policy.set(text, resource)
	if !ok {
		return "", false
	}
	return handler.set(withPolicy, resource)
}

// option is a setting of a resource.
type option struct {
	section string
	names   []string // the present name, and then former ones
	value   string
}

// set replaces the option wherever the resource has it. Unless one of the resource's own sections has it, set adds it.
func (o option) set(text, resource string) (edited string, ok bool) {
	all := parseStatements(text)
	i := slices.IndexFunc(all, func(s statement) bool { return s.word(0) == "resource" && s.word(1) == resource })
	if i < 0 {
		return "", false
	}
	body := all[i]
	line := o.names[0] + " " + o.value + ";"

	var changes []replacement
	for _, name := range o.names {
		for _, old := range findAll(body.block, name) {
			changes = append(changes, replace(text, old, line))
		}
	}
	own := slices.IndexFunc(body.block, func(s statement) bool { return s.word(0) == o.section && s.block != nil })
	switch {
	case slices.ContainsFunc(body.block, o.isIn):
	case own >= 0:
		changes = append(changes, appendTo(text, body.block[own], line))
	default:
		changes = append(changes, appendTo(text, body, o.section+" { "+line+" }"))
	}

	slices.SortFunc(changes, func(a, b replacement) int { return b.begin - a.begin }) // the last first, so that offsets stay valid
	for _, c := range changes {
		text = text[:c.begin] + c.text + text[c.end:]
	}
	return text, true
}

func (o option) isIn(section statement) bool {
	return slices.ContainsFunc(section.block, func(s statement) bool { return slices.Contains(o.names, s.word(0)) })
}

// replacement replaces the bytes of a text from begin up to end.
type replacement struct {
	begin, end int
	text       string
}

// replace replaces a statement by a line, and keeps the statement in a comment, so that an operator can go back.
func replace(text string, old statement, line string) replacement {
	former := strings.Join(strings.Fields(text[old.begin:old.end]), " ")
	if former != line {
		line += " # before Haven: " + former
		if rest, _, _ := strings.Cut(text[old.end:], "\n"); strings.TrimSpace(rest) != "" {
			line += "\n"
		}
	}
	return replacement{begin: old.begin, end: old.end, text: line}
}

// appendTo adds a statement at the end of a section, in the section's layout.
func appendTo(text string, section statement, line string) replacement {
	brace := section.end - 1
	outer, isOnOwnLine := indentationAt(text, brace)
	if !isOnOwnLine {
		return replacement{begin: brace, end: brace, text: line + " "}
	}
	inner := outer + "\t"
	if len(section.block) > 0 {
		if first, ok := indentationAt(text, section.block[0].begin); ok {
			inner = first
		}
	}
	at := brace - len(outer)
	return replacement{begin: at, end: at, text: inner + line + "\n"}
}

// indentationAt returns what precedes an offset on its line. ok is false unless that is only white space.
func indentationAt(text string, offset int) (indentation string, ok bool) {
	indentation = text[strings.LastIndexByte(text[:offset], '\n')+1 : offset]
	return indentation, strings.TrimSpace(indentation) == ""
}
