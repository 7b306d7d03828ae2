package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/config"
)

// unsupportedKeywords lists the keywords without an equivalent in haven.toml, grouped by advice. A * is a
// wildcard.
var unsupportedKeywords = []struct{ keywords, instead string }{
	{"router_id lvs_id", "no action needed: a node is identified by its name in [nodes]"},
	{"authentication", "run haven key generate, and copy /etc/haven/key to every node"},
	{"advert_int vrrp_startup_delay vrrp_delay_after_boot down_timer_adverts timer_expired_backup thread_timer_expired",
		"tune failure detection with profile, or keepalive, deadtime and initdead, at the top of haven.toml"},
	{"unicast_peer unicast_src_ip mcast_src_ip mcast_dst_ip vrrp_mcast_group* unicast_ttl unicast_fault_no_peer check_unicast_src",
		"list the addresses for cluster traffic in [nodes]"},
	{"vrrp_garp_* vrrp_gna_* vrrp_min_garp garp_*",
		"no action needed: an address is announced at once, again after 0.1, 1, 3 and 8 s, then every minute"},
	{"dont_track_primary linkbeat_* interface_up_down_delays track_src_ip",
		"no action needed: if a virtual IP's interface is down, its group moves to a node where it is up"},
	{"init_fail init_file overwrite", "no action needed: a group without an owner waits for the first result of its checks"},
	{"full_command param_match", "use a check of type process, which matches the name or path of the executable"},
	{"notification_email", "add [alerts.NAME] with email to send mail; keepalived sent none, because smtp_alert or smtp_server is missing"},
	{"notify_deleted notify_master_rx_lower_pri notify_fifo* vrrp_notify_fifo* lvs_notify_fifo* notify_priority_changes startup_script* shutdown_script*",
		"to start and stop a service, add a resource to the group's line; for notifications use [alerts.NAME] with exec or email"},
	{"omega", "no action needed: hooks of [ipvs.NAME] run when a server changes state, but not at shutdown"},
	{"smtp_helo_name no_email_faults email_faults", "use events and level in [alerts.keepalived] to select which emails are sent"},
	{"enable_script_security set_supplementary_groups use_symlink_paths",
		"no action needed: Haven never runs an executable as root if another user can modify it"},
	{"alpha warmup ha_suspend fast_recovery", "no action needed: a server is always down until its check passes"},
	{"lvs_flush*", "no action needed: Haven removes its own services from the kernel's table, and leaves all others alone"},
	{"static_ipaddress static_routes static_rules static_track_group",
		"move static settings to the system's network configuration"},
	{"use_vmac* vmac_* use_ipvlan",
		"no action needed: clients see the node's own MAC address, and are notified when an address moves"},
	{"vrrp_version version vrrp_skip_check_adv_addr vrrp_check_unicast_src native_ipv6 accept no_accept strict_mode " +
		"skip_check_adv_addr lower_prio_no_advert higher_prio_send_advert vrrp_lower_prio_no_advert vrrp_higher_prio_send_advert " +
		"old_unicast_checksum v3_checksum_as_v2 promote_secondaries dynamic_interfaces debug",
		"no action needed: Haven does not use VRRP"},
	{"track_bfd bfd_instance", "use a ping check to monitor that neighbor: Haven does not support BFD"},
	{"enable_snmp* enable_traps snmp_* enable_dbus dbus_* json_version state_dump_file stats_dump_file",
		"use haven status --json, haven history or metrics = \":9694\""},
	{"vrrp_priority checker_priority bfd_priority vrrp_rt_priority checker_rt_priority vrrp_rlimit_* checker_rlimit_* " +
		"vrrp_no_swap checker_no_swap vrrp_cpu_affinity checker_cpu_affinity max_auto_priority process_names " +
		"*_process_name child_wait_time umask use_pid_dir random_seed reload_* net_namespace* instance vrf kernel_rx_buf_size",
		"set these in the unit with systemctl edit havend; realtime in haven.toml is already true by default"},
	{"nat_mask net_mask", "no action needed: keepalived does not use it either"},
	{"checker_log_all_failures log_all_failures", "run haven ipvs status to see why a server is down"},
	{"http_protocol tls_compliant regex_* sorry_server_inhibit sorry_server_lvs_method persistence_engine " +
		"hashed bind_if bind_port payload require_reply min_reply_length max_reply_length misc_path_args",
		"see check and fallback of [ipvs.NAME] in man haven.toml for the available keys"},
}

// supportedKeywords are the keywords that have an equivalent.
var supportedKeywords = strings.Fields(`global_defs notification_email_from smtp_server smtp_connect_timeout
	vrrp_sync_group group vrrp_instance state interface virtual_router_id priority nopreempt preempt preempt_delay auth_type auth_pass
	virtual_ipaddress virtual_ipaddress_excluded vrrp_script track_script script interval weight fall rise timeout user
	default_interface notify notify_master notify_backup notify_fault notify_stop notify_up notify_down quorum_up quorum_down virtual_routes virtual_rules
	track_interface vrrp_track_process track_process process vrrp_track_file track_file file
	virtual_server virtual_server_group delay_loop lb_algo lvs_sched lb_kind lvs_method protocol ip_family ops
	persistence_timeout persistence_granularity quorum hysteresis sorry_server inhibit_on_failure real_server uthreshold lthreshold
	TCP_CHECK HTTP_GET SSL_GET SMTP_CHECK DNS_CHECK MISC_CHECK PING_CHECK UDP_CHECK
	connect_timeout connect_port connect_ip bindto retry nb_get_retry delay_before_retry url path status_code digest virtualhost
	misc_path misc_timeout misc_dynamic helo_name enable_sni sni_name regex
	script_user smtp_alert lvs_sync_daemon lvs_sync_daemon_interface lvs_timeouts quorum_max terminate_delay fork_delay sync_group_tracking_weight`)

// adviceIndex returns a keyword's index in unsupportedKeywords, or -1.
func adviceIndex(keyword string) int {
	for i, each := range unsupportedKeywords {
		for name := range strings.FieldsSeq(each.keywords) {
			prefix, suffix, isPattern := strings.Cut(name, "*")
			matchesPattern := isPattern && strings.HasPrefix(keyword, prefix) && strings.HasSuffix(keyword, suffix)
			if name == keyword || matchesPattern {
				return i
			}
		}
	}
	return -1
}

// reportUnused reports each statement of a block that the conversion did not use.
func (r *reader) reportUnused(s *statement) {
	for _, each := range s.block {
		keyword := each.words[0]
		switch {
		case each.used:
			r.reportUnused(each)
		case adviceIndex(keyword) >= 0:
			r.unsupported[each.text()] = true
		case slices.Contains(supportedKeywords, keyword):
			r.warn(each.place, fmt.Sprintf("%s has no effect in this place: it is omitted", keyword), "")
		default:
			fix := ""
			if near := config.Nearest(keyword, supportedKeywords); near != "" {
				fix = fmt.Sprintf("did you mean %s?", near)
			}
			r.warn(each.place, fmt.Sprintf("%q is not a known keyword: it is omitted, including any block", keyword), fix)
		}
		for _, word := range each.words[1:] {
			if strings.Contains(word, "_") && slices.Contains(supportedKeywords, word) {
				r.warn(each.place.On(word), fmt.Sprintf("%s follows %s: keepalived reads one keyword per line", word,
					keyword), "put each keyword on its own line")
				break
			}
		}
	}
}

// describeUnsupported describes the statements without an equivalent, one line per piece of advice.
func (r *reader) describeUnsupported() []string {
	var lines []string
	for i, each := range unsupportedKeywords {
		var names []string
		for text := range r.unsupported {
			if keyword, _, _ := strings.Cut(text, " "); adviceIndex(keyword) == i {
				names = append(names, text)
			}
		}
		slices.Sort(names)
		if len(names) > 0 {
			lines = append(lines, strings.Join(names, ", ")+": "+each.instead)
		}
	}
	return lines
}
