package keepalived

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// harmlessKeywords are omitted without a note. They tune VRRP or keepalived's own processes, or ask for what Haven
// always does. Here and below, a * is a wildcard.
const harmlessKeywords = `router_id lvs_id unicast_* check_unicast_src vrrp_check_unicast_src mcast_* vrrp_mcast_group* hoplimit
	vrrp_version version *skip_check_adv_addr native_ipv6 accept *lower_prio_no_advert *higher_prio_send_advert
	old_unicast_checksum v3_checksum_as_v2 promote_secondaries dynamic_interfaces debug log_unknown_vrids *timer_expired*
	garp_* vrrp_garp_* vrrp_gna_* vrrp_min_garp linkbeat_* vmac_* vrrp_iptables vrrp_ipsets nftables* init_fail
	set_supplementary_groups use_symlink_paths alpha warmup ha_suspend fast_recovery lvs_flush* nat_mask net_mask *log_all_failures
	smtp_helo_name *_rt_priority vrrp_priority checker_priority bfd_priority *_rlimit_* *_no_swap *_cpu_affinity *_auto_priority*
	*process_name* *_bufs* kernel_rx_buf_size child_wait_time use_pid_dir random_seed reload_* include_check lvs_sync_daemon_inte*`

// unsupportedKeywords lists the keywords that matter and have no equivalent in haven.toml, grouped by advice. They
// take precedence over harmlessKeywords.
var unsupportedKeywords = []struct{ keywords, instead string }{
	{"vrrp_startup_delay vrrp_delay_after_boot vrrp_down_timer_adverts interface_up_down_delays",
		"tune failure detection with deadtime and initdead, at the top of haven.toml"},
	{"*garp_master_refresh", "a virtual IP is announced at once, again after pauses that grow from 0.1 s, then every minute"},
	{"track_src_ip unicast_fault_no_peer", "a group moves only if the interface of a virtual IP loses its link, or a check in needs fails"},
	{"init_file overwrite", "create the file at boot, for example with tmpfiles.d"},
	{"full_command param_match", "a check of type process matches the name or path of the executable"},
	{"notify_deleted notify_master_rx_lower_pri *notify_fifo* *notify_priority_changes startup_script* shutdown_script*",
		"to start and stop a service, add a resource to the group's line; for notifications use [alerts.NAME] with exec or email"},
	{"omega rs_init_notifies", "hooks of [ipvs.NAME] run when a server changes state, but not at shutdown"},
	{"no_email_faults email_faults", "use events and level in [alerts.keepalived] to select which emails are sent"},
	{"static_ipaddress static_routes static_rules static_track_group track_group",
		"move static settings to the system's network configuration"},
	{"use_vmac* use_ipvlan", "clients see the node's own MAC address, and are notified when a virtual IP moves"},
	{"track_bfd bfd_instance", "use a ping check to monitor that neighbor: Haven does not support BFD"},
	{"enable_snmp* enable_traps snmp_* enable_dbus dbus_* json_version state_dump_file stats_dump_file",
		"use haven status --json, haven history or metrics = \":9694\""},
	{"umask net_namespace* instance vrf", "set these in Haven's systemd unit, with systemctl edit havend"},
	{"http_protocol tls_compliant regex_* sorry_server_inhibit sorry_server_lvs_method persistence_engine " +
		"hashed bind_if bind_port payload require_reply min_reply_length max_reply_length misc_path_args",
		"see check and fallback of [ipvs.NAME] in man haven.toml for the available keys"},
}

// supportedKeywords are the keywords that have an equivalent.
var supportedKeywords = strings.Fields(`global_defs notification_email notification_email_from smtp_server smtp_connect_timeout
	vrrp_sync_group group vrrp_instance state interface virtual_router_id priority nopreempt preempt preempt_delay auth_type auth_pass
	virtual_ipaddress virtual_ipaddress_excluded vrrp_script track_script script interval weight fall rise timeout user
	default_interface notify notify_master notify_backup notify_fault notify_stop notify_up notify_down quorum_up quorum_down virtual_routes virtual_rules
	track_interface vrrp_track_process track_process process vrrp_track_file track_file file
	virtual_server virtual_server_group delay_loop lb_algo lvs_sched lb_kind lvs_method protocol ip_family ops
	persistence_timeout persistence_granularity quorum hysteresis sorry_server inhibit_on_failure real_server uthreshold lthreshold
	TCP_CHECK HTTP_GET SSL_GET SMTP_CHECK DNS_CHECK MISC_CHECK PING_CHECK UDP_CHECK
	connect_timeout connect_port connect_ip bindto retry nb_get_retry delay_before_retry url path status_code digest virtualhost
	misc_path misc_timeout misc_dynamic helo_name enable_sni sni_name regex
	advert_int authentication dont_track_primary enable_script_security
	no_accept strict_mode script_user smtp_alert lvs_sync_daemon lvs_timeouts quorum_max terminate_delay fork_delay sync_group_tracking_weight`)

// adviceIndex returns a keyword's index in unsupportedKeywords, or -1.
func adviceIndex(keyword string) int {
	for i, each := range unsupportedKeywords {
		if matchesAny(each.keywords, keyword) {
			return i
		}
	}
	return -1
}

func matchesAny(patterns, keyword string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		matches, _ := path.Match(pattern, keyword) // the patterns are valid
		return matches
	})
}

// reportUnused reports each statement of a block that the conversion did not use. unknown collects the unknown
// keywords, because the search for a similar one is slow.
func (r *reader) reportUnused(s *statement, unknown map[string]bool) {
	for _, each := range s.block {
		keyword := each.words[0]
		switch {
		case each.used:
			r.reportUnused(each, unknown)
		case unknown[keyword] || len(unknown) > config.MaxProblems:
		case strings.HasSuffix(keyword, "garp_master_refresh") && !isShorterThanMinute(each.word(1)):
		case adviceIndex(keyword) >= 0:
			r.unsupported[each.text()] = true
		case matchesAny(harmlessKeywords, keyword):
		case slices.Contains(supportedKeywords, keyword):
			r.warn(each.place, fmt.Sprintf("%s has no effect in this place: it is omitted", keyword), "")
		default:
			unknown[keyword] = true
			fix := ""
			if near := config.Nearest(keyword, supportedKeywords); near != "" {
				fix = fmt.Sprintf("did you mean %s?", near)
			}
			r.warn(each.place, fmt.Sprintf("%q is not a known keyword: it is omitted, including any block", keyword), fix)
		}
		if i := slices.IndexFunc(each.words[1:], isUnmistakableKeyword); i >= 0 {
			word := each.words[1+i]
			r.warn(each.place.On(word), fmt.Sprintf("%s follows %s: keepalived reads one keyword per line", word,
				keyword), "put each keyword on its own line")
		} else if each.used && !each.isEntry {
			r.checkValues(each)
		}
	}
}

func isUnmistakableKeyword(word string) bool {
	return strings.Contains(word, "_") && slices.Contains(supportedKeywords, word)
}

// isShorterThanMinute reports whether a number of seconds asks for more gratuitous ARP than Haven sends.
func isShorterThanMinute(seconds string) bool {
	n, err := strconv.Atoi(seconds)
	return err == nil && n > 0 && n < 60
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
