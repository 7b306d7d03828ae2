package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"haven/agents"
	"haven/config"
	"haven/config/editor"
	"haven/config/haventoml"
	"haven/internal/phrase"
)

// ErrNoResource means that a command names something that the configuration does not have.
var ErrNoResource = errors.New("no such resource")

// Definition is the result of a defining command.
type Definition struct {
	Text      string   // the new haven.toml, which is yet to be validated
	Notes     []string // where the effect differs from Pacemaker's
	Regrouped []string // the groups whose resources have gone to another group, or to a check
	Heirs     []string // the groups that those resources have gone to
	Disabled  string   // the group that must not start, which Text cannot say; empty: none
	Clone     string   // the check that stands for a new clone; empty: none

	// Subjects are the resources that the command is about, each as GROUP/RESOURCE with its old group.
	Subjects []string
	// Anchor is the old group that a colocation must leave on its node, and Follower a group that the colocation may
	// move. Both are empty for other commands.
	Anchor, Follower string
	// Final is set if no single file would move the dependent resource of a colocation instead of the other one. Text
	// is then only a first step that makes this move, and Final replaces Text when the resource has moved.
	Final string
	// Unprotected says why a cluster would refuse new storage, and what to do. A file may still get its protection later.
	Unprotected error
}

// verbs are the defining commands. Each reads the operands of both crmsh and pcs.
var verbs = map[string]struct {
	run      func(d *draft, operands []string) error
	operands int // at least
	usage    string
}{
	"primitive":   {createResource, 2, "NAME AGENT [PARAMETER=VALUE…] [op OPERATION KEY=VALUE…] [meta KEY=VALUE…] [--group GROUP]"},
	"update":      {updateResource, 2, "NAME [PARAMETER=VALUE…] [op OPERATION KEY=VALUE…] [meta KEY=VALUE…]"},
	"reset":       {resetOperation, 2, "RESOURCE OPERATION"},
	"clone":       {cloneResource, 1, "RESOURCE [NAME] [KEY=VALUE…]"},
	"rename":      {renameResource, 2, "RESOURCE NAME"},
	"delete":      {deleteObjects, 1, "NAME…"},
	"group":       {addToGroup, 2, "GROUP RESOURCE… [--before|--after RESOURCE]"},
	"extend":      {extendGroup, 2, "GROUP RESOURCE [before|after RESOURCE]"},
	"ungroup":     {removeFromGroup, 1, "GROUP [RESOURCE…]"},
	"location":    {addLocation, 3, "RESOURCE prefers|avoids NODE[=SCORE]…, or ID RESOURCE SCORE: NODE"},
	"colocation":  {addColocation, 2, "RESOURCE with RESOURCE [SCORE], or ID SCORE: RESOURCE RESOURCE…"},
	"order":       {addOrder, 2, "RESOURCE then RESOURCE, or ID KIND: RESOURCE RESOURCE…"},
	"unconstrain": {removeConstraints, 1, "ID…"},
	"level":       {setFencingLevel, 3, "LEVEL NODE DEVICE…"},
	"property":    {setProperties, 1, "KEY=VALUE…"},
	"commit":      {commit, 0, ""},
}

// Define applies a defining command of crmsh or pcs to the text of a haven.toml. verb is primitive, group, location or
// the like. The registry tells which agents exist; no resource is touched. owners has the node of each running group, and
// may be nil. An error says why Haven has no equivalent, or what is wrong with the operands.
func Define(text, verb string, operands []string, registry *agents.Registry, owners map[string]string) (Definition, error) {
	command, known := verbs[verb]
	if !known {
		return Definition{}, fmt.Errorf("%q defines nothing", verb)
	}
	if len(operands) < command.operands {
		return Definition{}, fmt.Errorf("expected %s", command.usage)
	}
	before, err := newDraft(text, registry, owners)
	if err != nil {
		return Definition{}, err
	}
	run := func(isFirstStep bool) (*draft, error) {
		d, _ := newDraft(text, registry, owners) // a copy
		d.isFirstStep = isFirstStep
		err := command.run(d, operands)
		if err == nil {
			d.Text, err = editor.Patch(d.Text, before.result(), d.result(), d.failback)
		}
		return d, err
	}

	d, err := run(false)
	if err != nil || !d.needsFirstStep {
		return d.Definition, err
	}
	first, err := run(true)
	d.Final = d.Text
	d.Text = first.Text
	d.Regrouped = appendNew(d.Regrouped, first.Regrouped...)
	d.note("this change takes two steps: the first one moves %s, so that %s can stay on its node", d.Follower, d.Anchor)
	return d.Definition, err
}

// draft is a configuration that a command is changing.
type draft struct {
	Definition
	cluster  config.Cluster // lines replaces its groups
	lines    []*line
	failback bool // the default of the groups
	agents   *agents.Registry

	needsFirstStep bool // see Definition.Final
	isFirstStep    bool // the draft is that of this first step
}

func newDraft(text string, registry *agents.Registry, owners map[string]string) (*draft, error) {
	loaded, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		return nil, err
	}
	d := &draft{Text: text, cluster: loaded.Cluster, failback: loaded.AutoFailback, agents: registry}
	for _, g := range loaded.Cluster.Groups {
		d.lines = append(d.lines, readLine(g, owners[g.Name]))
	}
	return d, nil
}

func (d *draft) result() *config.Cluster {
	c := d.cluster
	c.Groups = nil
	for _, l := range d.lines {
		c.Groups = append(c.Groups, l.result())
	}
	return &c
}

func (d *draft) note(format string, args ...any) {
	d.Notes = appendNew(d.Notes, fmt.Sprintf(format, args...))
}

// addSubjects records resources that the command is about.
func (d *draft) addSubjects(members ...*member) {
	for _, m := range members {
		d.Subjects = appendNew(d.Subjects, m.id)
	}
}

// converter returns a converter for the cluster's nodes, and an empty CIB.
func (d *draft) converter() *converter {
	c := &converter{agents: d.agents, cib: &element{}}
	c.Cluster.Nodes = d.cluster.Nodes
	return c
}

// appendNew appends the items that the list lacks.
func appendNew[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// without returns a copy of the list that lacks the items.
func without[T comparable](list []T, items ...T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return slices.Contains(items, item) })
}

// refusal returns an error with a fix.
func refusal(why, fix string, args ...any) error {
	return fmt.Errorf("%s\n    fix: %s", why, fmt.Sprintf(fix, args...))
}

// cutPairs separates the words of the form KEY=VALUE from the others.
func cutPairs(words []string) (pairs map[string]string, others []string) {
	pairs = map[string]string{}
	for _, word := range words {
		key, value, isPair := strings.Cut(word, "=")
		if isPair {
			pairs[key] = value
		} else {
			others = append(others, word)
		}
	}
	return pairs, others
}

func commit(d *draft, _ []string) error {
	d.note("there is nothing to commit: each change is applied at once")
	return nil
}

// setProperties sets cluster properties, and the defaults of resources and operations. Their names do not overlap.
func setProperties(d *draft, operands []string) error {
	pairs, others := cutPairs(without(operands, "create", "meta"))
	for _, word := range others {
		if !strings.HasSuffix(word, ":") { // the id of a set in crmsh
			return fmt.Errorf("expected KEY=VALUE, not %q", word)
		}
	}
	delete(pairs, "$id")
	delete(pairs, "id")
	for _, name := range slices.Sorted(maps.Keys(pairs)) {
		if err := setProperty(d, name, pairs[name]); err != nil {
			return err
		}
	}
	return nil
}

func setProperty(d *draft, name, value string) error {
	switch strings.Replace(name, "fencing-", "stonith-", 1) {
	case "stonith-enabled":
		return checkFencingEnabled(d, value)
	case "stonith-action":
		return updateDevices(d, "pcmk_reboot_action", value)
	case "stonith-timeout":
		return updateDevices(d, "pcmk_reboot_timeout", value)
	case "no-quorum-policy":
		return checkQuorumPolicy(d, value)
	case "resource-stickiness", "default-resource-stickiness":
		return setDefaultStickiness(d, value)
	case "timeout", "default-action-timeout":
		return setDefault(d, value, "start timeout", "stop timeout", "monitor timeout")
	case "on-fail":
		return setDefault(d, value, "monitor on-fail")
	case "migration-threshold", "failure-timeout":
		return setDefault(d, value, name)
	case "maintenance-mode":
		return refusal(name+" is not part of the configuration", "set it alone: haven property set %s=%s", phrase.Shell(name), phrase.Shell(value))
	}
	return d.skip(name, value)
}

// skip accepts a setting that Haven does not need, and refuses any other.
func (d *draft) skip(name, value string) error {
	if value != "" && !isIgnored(name, value) {
		return refusal(fmt.Sprintf("%s=%s has no equivalent in Haven", name, value), "%s", adviceOn(name))
	}
	d.note("%s=%s is not stored: Haven does not need it", name, value)
	return nil
}

// checkQuorumPolicy accepts the values that tutorials set, and says what happens instead. Nothing is stored.
func checkQuorumPolicy(d *draft, value string) error {
	switch {
	case !slices.Contains([]string{"", "stop", "freeze", "ignore"}, value):
		return refusal("no-quorum-policy="+value+" has no equivalent in Haven", "leave it out: %s", withoutQuorum)
	case len(d.cluster.Voters()) > 2:
		d.note("no-quorum-policy=%s is not stored: %s", value, withoutQuorum)
	case value == "ignore":
		d.note("no-quorum-policy=ignore is not stored: one of two nodes already continues alone (two_node = %q)", d.cluster.TwoNode)
	default:
		d.note("no-quorum-policy=%s is not stored: one of two nodes continues alone (two_node = %q); "+
			"if only a majority should continue, add a witness: haven invite --witness", value, d.cluster.TwoNode)
	}
	return nil
}

func setDefaultStickiness(d *draft, value string) error {
	stickiness, err := parseStickiness(value)
	if err != nil {
		return err
	}
	for _, l := range d.lines {
		if stickiness > 0 && l.failsBack(stickiness) {
			d.Text, err = editor.Set(d.Text, "true", "groups", l.Name, "auto_failback")
		} else if l.Preference > 0 { // a location has set the key
			d.Text, err = editor.Unset(d.Text, "groups", l.Name, "auto_failback")
		}
		if err != nil {
			return err
		}
	}
	d.Text, err = editor.Set(d.Text, strconv.FormatBool(stickiness == 0), "auto_failback")
	return err
}

func parseStickiness(value string) (int, error) {
	stickiness, ok := readScore(cmp.Or(value, "1")) // the default of a new cluster
	if !ok || stickiness < 0 {
		return 0, fmt.Errorf("resource-stickiness=%s: expected a number from 0 to INFINITY", value)
	}
	return stickiness, nil
}

// setDefault gives the named rows of resourceSettings a value in each resource that has none of its own.
func setDefault(d *draft, value string, names ...string) error {
	d.note("Haven stores no such defaults: the value is set only in the named resources that exist now and have no value of their own")
	for _, name := range names {
		set := resourceSettings[name]
		if err := set(&config.Resource{}, value); err != nil {
			return err
		}
		for _, m := range d.members() {
			unset := m.Resource
			_ = set(&unset, "") // no row refuses that
			if m.isNamed() && reflect.DeepEqual(unset, m.Resource) {
				_ = set(&m.Resource, value) // the value is valid
			}
		}
	}
	return nil
}
