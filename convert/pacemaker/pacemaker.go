// Package pacemaker converts a Pacemaker cluster: the output of cibadmin --query, and corosync.conf.
//
// Both files become trees of elements, which note what the converter reads. Whatever it has not read in the
// end is reported, so nothing is dropped in silence. The meanings are those of "Pacemaker Explained" 2.1,
// corosync.conf(5) and votequorum(5).
package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/convert/changeover"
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
	relations  []relation
	groups     []*havenGroup
	groupNames map[string]bool // those in use, in lower case

	followUps []followUp // commands that restore what Haven keeps in its state, and not in its file
	sbd       bool       // the nodes run sbd, which holds their watchdog

	unsupported problem.List
}

// Convert converts a CIB. corosync may be nil. The registry tells which agents and parameters Haven accepts; no
// resource is touched. An error is of type problem.List.
func Convert(cib File, corosync *File, registry *agents.Registry) (*changeover.Conversion, error) {
	c := &converter{agents: registry, attributes: map[string]settings{}, byID: map[string][]*primitive{}, groupNames: map[string]bool{}}
	var err error
	c.cib, err = readCIB(cib)
	if err != nil {
		return nil, err
	}
	if corosync != nil {
		c.corosync, err = readCorosync(*corosync)
		if err != nil {
			return nil, err
		}
	}

	c.options = c.cib.first("crm_config").settings("cluster_property_set")
	if err := c.convertNodes(); err != nil {
		return nil, err
	}
	c.readResources()
	c.readConstraints()
	c.convertGroups()
	c.refuseLosses()
	c.convertFencing()
	c.convertQuorum()
	c.AcceptSplitBrain(&c.Cluster)
	c.finishReport()
	c.Plan = c.buildPlan()

	// Pacemaker itself keeps the CIB equal on all nodes.
	c.Old.Name = changeover.Pacemaker
	if corosync != nil {
		for _, node := range c.resourceNodes() {
			c.Old.Files = append(c.Old.Files, changeover.File{Node: node, Path: "/etc/corosync/corosync.conf", Content: string(corosync.Text)})
		}
	}
	return &c.Conversion, nil
}

// warn reports a difference in behaviour, once. A nil element stands for the whole CIB.
func (c *converter) warn(e *element, what, fix string) {
	c.Warn(cmp.Or(e, c.cib).Place, what, fix)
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
		c.unsupported = append(c.unsupported, p)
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

// ignoredSettings lists the settings that say what Haven does anyway, as name=value, and by their name
// alone those that concern only the inner workings of Pacemaker and Corosync.
var ignoredSettings = strings.Fields(`
	dc-version cluster-infrastructure last-lrm-refresh expected-quorum-votes cluster-recheck-interval dc-deadtime cluster-delay
	election-timeout shutdown-escalation join-integration-timeout join-finalization-timeout crmd-integration-timeout crmd-finalization-timeout
	transition-delay crmd-transition-delay batch-limit migration-limit node-action-limit load-threshold cluster-ipc-limit record-pending
	pe-error-series-max pe-warn-series-max pe-input-series-max concurrent-fencing stonith-max-attempts priority-fencing-delay
	start-failure-is-fatal=true startup-fencing=true stop-orphan-resources=true stop-orphan-actions=true stop-all-resources=false
	remove-after-stop=false is-managed-default=true enable-acl=false enable-startup-probes=true placement-strategy=default
	node-health-strategy=none shutdown-lock=false multiple-active=stop_start multiple-active=stop-start
	allow-migrate=false ordered=true collocated=true critical=true depth resource-failure-stickiness default-resource-failure-stickiness
	start-delay=0 start-delay=0s influence=true resource-discovery=always resource-discovery=never require-all=true
	is-managed=true maintenance=false quorum_votes=1 two_node=0 wait_for_all=0 last_man_standing=0 auto_tie_breaker=0
	version transport nodeid secauth crypto_cipher crypto_hash crypto_model keyfile threads ip_version link_mode rrp_mode vsftype cluster_uuid
	join consensus max_messages token_retransmits_before_loss_const clear_node_high_bit config_version netmtu provider expected_votes
	token_retransmit hold window_size miss_count_const knet_transport interface logging qb system amf aisexec service compatibility`)

// advice says what to do about the elements and settings that Haven has no counterpart for.
var advice = map[string]string{
	"alert":                  "write an [alerts.NAME]; its script receives different variables (/usr/share/doc/haven/reference/alerts.md)",
	"acls":                   "see /usr/share/doc/haven/reference/security.md for access control: Haven has no roles",
	"utilization":            "give each group a preferred node, and use apart: Haven does not place groups by utilization",
	"placement-strategy":     "give each group a preferred node, and use apart: Haven does not place groups by utilization",
	"quorum_votes":           "a node has one vote, or none with votes = 0 in [nodes]: add a witness if their number is even",
	"rsc_ticket":             "use one cluster per site: Haven has no tickets",
	"allow-migrate":          "expect downtime on a move: Haven has no live migration, so it stops the resource and starts it again",
	"start-failure-is-fatal": "set failure_timeout to let the group return: in Haven a failed start always moves it",
	"start-delay":            "if the service is slow to become ready, give it a check: the start then waits for it to pass",
	"multiple-active":        "note that Haven always stops a resource found on a node that does not own it",
	"instance_attributes":    "write the values that should apply into haven.toml: Haven has no rules for settings",
	"meta_attributes":        "write the values that should apply into haven.toml: Haven has no rules for settings",
}

// finishReport names all that has not been read, and puts the messages into the order of the files.
func (c *converter) finishReport() {
	for _, root := range []*element{c.cib, c.corosync} {
		if root != nil {
			root.walkUnread(c.reportUnread)
		}
	}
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
		return // Pacemaker ignores it too
	}
	if !slices.Contains(ignoredSettings, name) && !slices.Contains(ignoredSettings, name+"="+strings.ToLower(value)) {
		c.reportUnsupported(e, what+" has no equivalent in Haven",
			cmp.Or(advice[name], "if you rely on it, see /usr/share/doc/haven/reference/configuration.md for alternatives"))
	}
}
