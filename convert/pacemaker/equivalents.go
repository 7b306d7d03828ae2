package pacemaker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/agents"
	"haven/agents/address"
	"haven/config"
)

// This file says what Pacemaker's agents, operations, meta attributes and properties are in Haven, for Convert and Define.

// nativeAgents maps OCF agents to Haven's own. These have the same names for the parameters that they understand.
var nativeAgents = map[string]string{
	"ocf:heartbeat:IPaddr2":    "IPaddr2",
	"ocf:heartbeat:IPaddr":     "IPaddr2",
	"ocf:heartbeat:IPv6addr":   "IPv6addr",
	"ocf:heartbeat:Filesystem": "Filesystem",
}

// tuningParams lists the parameters that only tune the OCF implementation of a native agent, or concern its clones.
var tuningParams = strings.Fields(`arp_interval arp_count arp_count_refresh arp_bg arp_sender flush_routes clusterip_hash fast_stop statusfile_prefix
	adjust_master_score ignore_missing_notifications notify`)

// defaultParams lists parameters, as name=value, that say what the native agents do anyway.
var defaultParams = strings.Fields(`lvs_support=false force_unmount=true force_unmount=safe run_fsck=auto drbdconf=/etc/drbd.conf`)

// nativeParams returns the parameters that matter to a native agent.
func nativeParams(all map[string]string) map[string]string {
	params := maps.Clone(all)
	maps.DeleteFunc(params, func(name, value string) bool {
		return slices.Contains(tuningParams, name) || slices.Contains(defaultParams, name+"="+value)
	})
	return params
}

// useNative replaces an OCF agent by Haven's own, if that understands all parameters. It returns an error for an address
// that neither agent could use.
func useNative(registry *agents.Registry, r *config.Resource) error {
	native := *r
	native.Agent = nativeAgents[r.Agent]
	native.Params = nativeParams(r.Params)
	switch {
	case native.Agent == "":
	case validateResource(registry, &native) == nil:
		r.Agent = native.Agent
		r.Params = native.Params
	case config.IsAddressAgent(native.Agent):
		maps.DeleteFunc(native.Params, func(name, _ string) bool { return name != "ip" && name != "ipv6addr" && name != "cidr_netmask" })
		_, err := address.FromResource(native)
		return err
	}
	return nil
}

// useDRBD replaces DRBD's OCF agent by drbddisk, which runs where the resource is promoted.
func useDRBD(r *config.Resource) {
	r.Agent = "drbddisk"
	r.Args = []string{r.Params["drbd_resource"]}
	r.Params = nativeParams(r.Params)
	delete(r.Params, "drbd_resource")
}

// newResource returns a resource with Haven's failure policy. Pacemaker's defaults, no limit and no expiry, are not kept.
func newResource(name, agent string, params map[string]string) config.Resource {
	return config.Resource{
		Name: name, Agent: agent, Params: params,
		OnFailure: config.FailRestart, FailureLimit: config.DefaultFailureLimit, FailureTimeout: config.DefaultFailureTimeout,
	}
}

// resourceSettings has the meta attributes, and the attributes of operations, that are keys of [resources.NAME].
// An empty value restores the default.
var resourceSettings = map[string]func(r *config.Resource, value string) error{
	"start timeout":       func(r *config.Resource, value string) error { return setDuration(&r.StartTimeout, value) },
	"stop timeout":        func(r *config.Resource, value string) error { return setDuration(&r.StopTimeout, value) },
	"monitor timeout":     func(r *config.Resource, value string) error { return setDuration(&r.MonitorTimeout, value) },
	"monitor interval":    func(r *config.Resource, value string) error { return setDuration(&r.MonitorInterval, value) },
	"monitor on-fail":     setOnFailure,
	"migration-threshold": setFailureLimit,
	"failure-timeout": func(r *config.Resource, value string) error {
		return setDuration(&r.FailureTimeout, cmp.Or(value, config.DefaultFailureTimeout.String()))
	},
}

func setDuration(field *time.Duration, value string) error {
	d, ok := parseDuration(value)
	if !ok {
		return fmt.Errorf("%q is not a duration", value)
	}
	*field = d
	return nil
}

func setFailureLimit(r *config.Resource, value string) error {
	limit, ok := readScore(cmp.Or(value, strconv.Itoa(config.DefaultFailureLimit)))
	if !ok {
		return fmt.Errorf("%q is not a number", value)
	}
	r.FailureLimit = cmp.Or(max(limit, 0), infinity)
	return nil
}

// onFailActions maps on-fail to on_failure.
var onFailActions = map[string]config.OnFailure{
	"":        config.FailRestart,
	"restart": config.FailRestart,
	"stop":    config.FailStop,
	"ignore":  config.FailIgnore,
	"block":   config.FailBlock,
	"fence":   config.FailFence,
}

func setOnFailure(r *config.Resource, value string) error {
	action, ok := onFailActions[strings.ToLower(value)]
	if !ok {
		return fmt.Errorf("there is no reaction %q; migration-threshold=1 moves the group at the first failure", value)
	}
	r.OnFailure = action
	return nil
}

// withoutQuorum says what Haven does in place of any no-quorum-policy.
const withoutQuorum = "a node without quorum keeps the groups that require fencing, stops the others, and starts none"

// fenceActions maps stonith-action and pcmk_reboot_action to a fence device's action.
var fenceActions = map[string]string{"reboot": config.FenceReboot, "off": config.FenceOff, "poweroff": config.FenceOff}

// stockUnits maps an OCF agent and its configfile to the unit that runs the same server, for a clone.
var stockUnits = map[string]string{
	"ocf:heartbeat:nginx":                             "nginx",
	"ocf:heartbeat:nginx /etc/nginx/nginx.conf":       "nginx",
	"ocf:heartbeat:apache /etc/apache2/apache2.conf":  "apache2",
	"ocf:heartbeat:apache /etc/apache2/httpd.conf":    "apache2",
	"ocf:heartbeat:apache /etc/httpd/conf/httpd.conf": "httpd",
}

// sbdAgents lists the fence agents that a [watchdog] replaces.
var sbdAgents = []string{"fence_sbd", "external/sbd", "fence_watchdog"}

// cloneSettings lists the meta attributes that say how Pacemaker numbers, starts and informs the instances of a clone.
var cloneSettings = strings.Fields(`clone-max clone-node-max notify interleave ordered globally-unique promotable master-node-max promoted-node-max`)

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
	symmetric-cluster=true have-watchdog=false promoted-max=1 master-max=1
	is-managed=true maintenance=false quorum_votes=1 two_node=0 wait_for_all=0 last_man_standing=0 auto_tie_breaker=0
	version transport nodeid secauth crypto_cipher crypto_hash crypto_model keyfile threads ip_version link_mode rrp_mode vsftype cluster_uuid
	join consensus max_messages token_retransmits_before_loss_const clear_node_high_bit config_version netmtu provider expected_votes
	token_retransmit hold window_size miss_count_const knet_transport interface logging qb system amf aisexec service compatibility`)

// advice says what to do about the elements and settings that Haven has no counterpart for.
var advice = map[string]string{
	"alert":                    "write an [alerts.NAME]; its script receives different variables (/usr/share/doc/haven/reference/alerts-and-metrics.md)",
	"acls":                     "see /usr/share/doc/haven/reference/security.md for access control: Haven has no roles",
	"utilization":              "give each group a preferred node, and use apart: Haven does not place groups by utilization",
	"placement-strategy":       "give each group a preferred node, and use apart: Haven does not place groups by utilization",
	"quorum_votes":             "a node has one vote, or none with votes = 0 in [nodes]: add a witness if their number is even",
	"rsc_ticket":               "use one cluster per site: Haven has no tickets",
	"allow-migrate":            "expect downtime on a move: Haven has no live migration, so it stops the resource and starts it again",
	"start-failure-is-fatal":   "set failure_timeout to let the group return: in Haven a failed start always moves it",
	"start-delay":              "if the service is slow to become ready, give it a check: the start then waits for it to pass",
	"multiple-active":          "note that Haven always stops a resource found on a node that does not own it",
	"symmetric-cluster":        "limit each group to its nodes: haven configure set groups.GROUP.nodes=NODE,NODE",
	"stonith-watchdog-timeout": "see /usr/share/doc/haven/how-to/watchdog.md: Haven waits for the timeout in [watchdog]",
	"priority":                 "reorder [groups]: when not all groups fit, the earlier ones run",
	"instance_attributes":      "write the values that should apply into haven.toml: Haven has no rules for settings",
	"meta_attributes":          "write the values that should apply into haven.toml: Haven has no rules for settings",
}

func isIgnored(name, value string) bool {
	return slices.Contains(ignoredSettings, name) || slices.Contains(ignoredSettings, name+"="+strings.ToLower(value))
}

func adviceOn(name string) string {
	return cmp.Or(advice[name], "if you rely on it, see /usr/share/doc/haven/reference/configuration.md for alternatives")
}
