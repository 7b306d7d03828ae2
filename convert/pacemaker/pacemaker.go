// Package pacemaker converts a Pacemaker cluster: the output of cibadmin --query, and corosync.conf.
//
// Both files become trees of elements, which note what the converter reads. Whatever the converter has not read in the
// end is reported, so nothing is dropped in silence. The meanings are those of "Pacemaker Explained" 2.1,
// corosync.conf(5) and votequorum(5).
//
// Define converts one command of crmsh or pcs instead, as a change to a haven.toml. Both use equivalents.go.
package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/agents"
	"haven/config"
	"haven/convert/changeover"
	"haven/internal/usertext"
	"haven/problem"
)

// File is an input, with its name for messages.
type File struct {
	Name string
	Text []byte
}

// converter holds the state of one call of Convert.
type converter struct {
	changeover.Conversion
	agents   *agents.Registry
	cib      *element // <configuration>
	corosync *element // nil without corosync.conf
	options  settings // the cluster's properties

	attributes map[string]settings     // by node
	primitives []*primitive            // in the order of the CIB
	byID       map[string][]*primitive // what an id in a constraint stands for
	byWord     map[string][]*primitive // by their own id, which is their word in a line unless they get a better one
	byUnit     map[string][]*primitive
	relations  []relation
	groups     []*havenGroup
	groupNames map[string]bool // the names in use, in lower case

	followUps []followUp // commands that restore what Haven keeps in its state, and not in its file
	sbd       bool       // the nodes run sbd, which holds their watchdog

	unsupported problem.List
	odd         config.OddLines
}

// Convert converts a CIB. corosync may be nil. The registry tells which agents and parameters Haven accepts; no
// resource is touched. An error is of type problem.List.
func Convert(cib File, corosync *File, registry *agents.Registry) (*changeover.Conversion, error) {
	c := &converter{
		agents: registry.Snapshot(), attributes: map[string]settings{}, groupNames: map[string]bool{},
		byID: map[string][]*primitive{}, byWord: map[string][]*primitive{}, byUnit: map[string][]*primitive{},
	}
	var err error
	c.cib, err = readCIB(cib)
	if err != nil {
		return nil, err
	}
	if corosync != nil {
		c.corosync, err = readCorosync(*corosync, &c.odd)
		if err != nil {
			return nil, err
		}
	}

	c.cib.checkCharacters(&c.odd)
	c.corosync.checkCharacters(&c.odd)

	c.options = c.cib.first("crm_config").settings("cluster_property_set")
	if errs := c.convertNodes(); errs != nil {
		c.odd.Annotate(errs)
		return nil, errs
	}
	c.readResources()
	c.readConstraints()
	if c.hasTooManyRelations() {
		return nil, problem.List{{
			Place:    c.cib.Place,
			Headline: fmt.Sprintf("the groups and constraints relate more than %d pairs of resources", maxRelations),
			Fix:      "split the largest groups and resource sets in a copy of the CIB, and convert the copy",
		}}
	}
	c.convertGroups()
	c.refuseLosses()
	c.convertFencing()
	c.convertQuorum()
	c.finishReport()
	c.Plan = c.buildPlan()

	// Pacemaker itself keeps the CIB equal on all nodes.
	c.Old.Name = changeover.Pacemaker
	if corosync != nil {
		for _, node := range c.resourceNodes() {
			c.Old.Files = append(c.Old.Files, changeover.File{Node: node, Path: "/etc/corosync/corosync.conf", Content: string(usertext.Decode(corosync.Text))})
		}
	}
	return &c.Conversion, nil
}

// warn reports a difference in behaviour, once. A nil element stands for the whole CIB.
func (c *converter) warn(e *element, what, fix string) {
	c.Warn(cmp.Or(e, c.cib).Place, what, fix)
	c.Warnings = config.LimitProblems(c.Warnings)
}

// dropElement reports that an element is left out, with all that is in it.
func (c *converter) dropElement(e *element, what, fix string) {
	e.consume()
	c.reportUnsupported(e, what, fix)
}

// reportUnsupported reports that a part of an element's meaning is left out.
func (c *converter) reportUnsupported(e *element, what, fix string) {
	p := problem.Problem{Place: e.Place, Headline: what, Fix: fix}
	if !slices.Contains(c.unsupported, p) {
		c.unsupported = config.LimitProblems(append(c.unsupported, p))
	}
}

// readDuration reads a duration of an element. Zero stands for none.
func (c *converter) readDuration(e *element, attr string) time.Duration {
	d, ok := parseDuration(e.get(attr))
	if !ok {
		c.warn(e, fmt.Sprintf("%s: %q is not a duration, and Haven's default applies", e, e.get(attr)),
			"write the duration into haven.toml")
	}
	return d
}

// finishReport names all that is invalid or has not been read, and puts the messages into the order of the files.
func (c *converter) finishReport() {
	for _, root := range []*element{c.cib, c.corosync} {
		if root != nil {
			root.walkUnread(c.reportUnread)
		}
	}
	c.Errors = config.LimitProblems(slices.Concat(c.cib.invalidValues(), c.corosync.invalidValues(), c.Errors))
	c.odd.Annotate(c.Errors)
	c.Warnings = append(c.Warnings, c.odd.Warnings()...)
	c.Warnings.Sort(c.cib.File)
	c.unsupported.Sort(c.cib.File)
	c.Unsupported = c.unsupported.Strings()
}

func (c *converter) reportUnread(e *element, attr string) {
	name := e.kind
	value := ""
	what := e.String()
	hasOnlyID := len(e.attrs) == 1 && e.attrs["id"] != ""
	switch {
	case attr != "":
		name, value = attr, e.attrs[attr]
		what = fmt.Sprintf("%s=%s of %s", name, value, e)
	case e.kind == "nvpair":
		name = e.attrs["name"]
		value = e.attrs["value"]
		what = fmt.Sprintf("%s of %s", cmp.Or(name, e.attrs["id-ref"]), cmp.Or(e.parent.parent, e.parent)) // the value may be a password
	case len(e.children) == 0 && (len(e.attrs) == 0 || hasOnlyID):
		return
	}
	if name == "utilization" && !c.options.differs("placement-strategy", "default") {
		return // Pacemaker ignores utilization too
	}
	if !isIgnored(name, value) {
		c.reportUnsupported(e, what+" has no equivalent in Haven", adviceOn(name))
	}
}
