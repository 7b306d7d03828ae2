package pacemaker

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"

	"haven/internal/usertext"
	"haven/internal/xmltext"
	"haven/problem"
)

// element is a part of a CIB or of corosync.conf. It records what the converter has consumed, so
// that the rest can be reported. A nil element is empty.
type element struct {
	problem.Place
	kind     string
	attrs    map[string]string
	parent   *element
	children []*element
	target   *element // what id-ref refers to

	consumed bool
	read     map[string]bool   // attributes
	expected map[string]string // what each attribute should be that is invalid
}

func (e *element) add(kind string, at problem.Place) *element {
	child := &element{Place: at, kind: kind, parent: e, attrs: map[string]string{}, read: map[string]bool{"id": true}}
	e.children = append(e.children, child)
	return child
}

// get returns an attribute, and notes that it has been read.
func (e *element) get(attr string) string {
	if e == nil {
		return ""
	}
	e.read[attr] = true
	return e.attrs[attr]
}

// peek returns the children of these kinds, with references resolved, without consuming them.
func (e *element) peek(kinds ...string) (found []*element) {
	if e == nil {
		return nil
	}
	for _, child := range e.children {
		if slices.Contains(kinds, child.kind) {
			found = append(found, cmp.Or(child.target, child))
		}
	}
	return found
}

// all consumes and returns the children of these kinds. Their own attributes and children remain to be read.
func (e *element) all(kinds ...string) []*element {
	found := e.peek(kinds...)
	for _, child := range found {
		child.consumed = true
	}
	return found
}

// first consumes and returns the first child of a kind, or returns nil.
func (e *element) first(kind string) *element {
	children := e.peek(kind)
	if len(children) == 0 {
		return nil
	}
	children[0].consumed = true
	return children[0]
}

// consume consumes an element recursively, because it has been reported or means nothing outside Pacemaker.
func (e *element) consume() {
	if e == nil {
		return
	}
	e.consumed = true
	for attr := range e.attrs {
		e.read[attr] = true
	}
	for _, child := range e.children {
		child.consume()
	}
}

// String names the element in messages.
func (e *element) String() string {
	return strings.TrimSpace(e.kind + " " + cmp.Or(e.attrs["uname"], e.attrs["id"]))
}

// walkUnread calls report for each element that was not consumed, and each attribute that was not read.
func (e *element) walkUnread(report func(e *element, attr string)) {
	if !e.consumed {
		report(e, "")
		return
	}
	for _, attr := range slices.Sorted(maps.Keys(e.attrs)) {
		if !e.read[attr] {
			report(e, attr)
		}
	}
	for _, child := range e.children {
		if child.target == nil || !child.target.consumed {
			child.walkUnread(report)
		}
	}
}

// readCIB returns the <configuration> of a CIB. The rest of the CIB is Pacemaker's state.
func readCIB(file File) (*element, error) {
	newError := func(line int, what string) error {
		return problem.List{{File: file.Name, Line: line, Headline: what,
			Fix: "run cibadmin --query > cib.xml on a cluster node; if Pacemaker is stopped, use /var/lib/pacemaker/cib/cib.xml"}}
	}
	start := usertext.Decode(file.Text[:min(len(file.Text), 4096)])
	if bytes.IndexByte(start, 0) >= 0 {
		return nil, newError(0, "the file has "+usertext.OddCharacters("\x00"))
	}
	if !bytes.HasPrefix(bytes.TrimSpace(start), []byte("<")) {
		return nil, newError(0, "this is not XML; the output of crm configure show and pcs config cannot be converted")
	}
	root, line, err := readXML(file.Name, file.Text)
	if err != nil {
		return nil, newError(line, err.Error())
	}
	configuration := cmp.Or(root.first("cib"), root).first("configuration")
	if configuration == nil {
		return nil, newError(0, "this is not a complete CIB: it has no <configuration>")
	}
	if e := findControlCharacter(configuration); e != nil {
		return nil, newError(e.Line, fmt.Sprintf("a name in this <%s> has a control character", e.kind))
	}
	upgrade(configuration)
	resolveReferences(configuration)
	return configuration, nil
}

// findControlCharacter returns an element with a control character in a name, or nil. Such a name
// could inject a line into a message or the plan.
func findControlCharacter(e *element) *element {
	for attr, value := range e.attrs {
		if attr != "value" && attr != "description" && strings.ContainsFunc(value, unicode.IsControl) {
			return e
		}
	}
	for _, child := range e.children {
		if found := findControlCharacter(child); found != nil {
			return found
		}
	}
	return nil
}

// renamedAttributes has the attributes of Heartbeat 2 by their elements, each with its name in Pacemaker.
var renamedAttributes = map[string]map[string]string{
	"rsc_colocation": {"from": "rsc", "to": "with-rsc", "from_role": "rsc-role", "to_role": "with-rsc-role"},
	"rsc_order":      {"from": "then", "to": "first", "action": "then-action", "to_action": "first-action"},
	"rule":           {"boolean_op": "boolean-op", "score_attribute": "score-attribute"},
	"op":             {"on_fail": "on-fail"},
}

// upgrade rewrites a CIB of Heartbeat 2 in Pacemaker's terms. A newer one stays as it is.
func upgrade(e *element) {
	if i := slices.IndexFunc(e.children, func(child *element) bool { return child.kind == "attributes" }); i >= 0 {
		for _, pair := range e.children[i].children {
			name := strings.ReplaceAll(pair.attrs["name"], "_", "-")
			if e.kind != "instance_attributes" || slices.Contains(metaAmongParams, name) {
				pair.attrs["name"] = name
			}
			pair.parent = e
		}
		e.children = slices.Replace(e.children, i, i+1, e.children[i].children...)
	}
	e.kind = strings.TrimSuffix(e.kind, "_slave")
	for old, name := range renamedAttributes[e.kind] {
		if value := e.get(old); value != "" {
			e.attrs[name] = value
		}
	}
	if a := e.attrs; e.kind == "rsc_order" && e.get("type") == "before" {
		a["first"], a["then"] = a["then"], a["first"]
		a["first-action"], a["then-action"] = a["then-action"], a["first-action"]
	}
	for _, child := range e.children {
		upgrade(child)
	}
}

func readXML(name string, text []byte) (root *element, line int, err error) {
	d := xmltext.NewDecoder(text[:min(len(text), maxConfiguration)])
	root = &element{}
	at := root
	depth, elements := 0, 0
	for {
		line, _ = d.InputPos()
		token, err := d.Token()
		if err != nil && len(text) > maxConfiguration {
			return nil, 0, fmt.Errorf("the first %d bytes do not contain a complete <configuration>: %w", maxConfiguration, err)
		}
		if errors.Is(err, io.EOF) {
			return root, 0, nil
		}
		if err != nil {
			line, _ = d.InputPos()
			return nil, line, err
		}
		switch t := token.(type) {
		case xml.StartElement:
			depth++
			if depth > maxDepth {
				return nil, line, fmt.Errorf("elements are nested more than %d deep", maxDepth)
			}
			elements++
			if elements > maxElements {
				return nil, line, fmt.Errorf("the configuration has more than %d elements", maxElements)
			}
			at = at.add(t.Name.Local, problem.Place{File: name, Line: line})
			for _, a := range t.Attr {
				at.attrs[a.Name.Local] = a.Value
			}
			at.get("description") // a comment
		case xml.EndElement:
			if at.kind == "configuration" { // Pacemaker accepts a file that is damaged after the configuration
				return root, 0, nil
			}
			at = at.parent
			depth--
		}
	}
}

// referable lists the kinds of elements that may have an id-ref. A group that referred to itself would have no end.
var referable = strings.Fields(`nvpair instance_attributes meta_attributes cluster_property_set utilization operations rule resource_set`)

// resolveReferences finds the target of each id-ref. A reference without one is reported as unread.
func resolveReferences(root *element) {
	byID := map[string]*element{}
	var references []*element
	var walk func(*element)
	walk = func(e *element) {
		if e.attrs["id-ref"] != "" && slices.Contains(referable, e.kind) {
			references = append(references, e)
		} else {
			byID[e.String()] = e
		}
		for _, child := range e.children {
			walk(child)
		}
	}
	walk(root)
	for _, e := range references {
		e.target = byID[e.kind+" "+e.attrs["id-ref"]]
		if name := e.attrs["name"]; e.target != nil && name != "" { // the value under another name
			e.attrs = map[string]string{"name": name, "value": e.target.attrs["value"]}
			e.target = nil
		}
	}
}

// settings are <nvpair> elements. Of two with the same name the first counts.
type settings []*element

// settings returns the pairs in the sets of a kind. It skips sets that depend on a rule.
func (e *element) settings(kind string) (s settings) {
	sets := slices.DeleteFunc(e.peek(kind), (*element).hasRule)
	slices.SortStableFunc(sets, func(a, b *element) int {
		return b.score("score", 0) - a.score("score", 0)
	})
	for _, set := range sets {
		set.consumed = true
		set.read["score"] = true
		s = append(s, set.peek("nvpair")...)
	}
	return s
}

func (e *element) hasRule() bool { return len(e.peek("rule")) > 0 }

// find consumes the pairs with any of these names, and returns the first, or nil.
func (s settings) find(names ...string) (first *element) {
	for _, pair := range s {
		if slices.Contains(names, pair.attrs["name"]) {
			pair.consume()
			first = cmp.Or(first, pair)
		}
	}
	return first
}

func (s settings) get(names ...string) string { return s.find(names...).get("value") }

// differs reports whether a setting has a different value. It does not consume the setting.
func (s settings) differs(name, value string) bool {
	return slices.ContainsFunc(s, func(pair *element) bool {
		return pair.attrs["name"] == name && pair.attrs["value"] != value
	})
}

// toMap consumes all pairs, and returns the non-empty values by name.
func (s settings) toMap() map[string]string {
	values := map[string]string{}
	for _, pair := range slices.Backward(s) {
		pair.consume()
		values[pair.attrs["name"]] = pair.attrs["value"]
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}
