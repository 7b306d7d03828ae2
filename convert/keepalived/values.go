package keepalived

import (
	"fmt"
	"slices"
	"strings"

	"haven/internal/phrase"
)

// valueCounts has the number of values that the conversion reads of a keyword. It lacks the keywords that take any
// number, and those whose readers check all words.
var valueCounts = countsByKeyword(
	`global_defs notification_email virtual_ipaddress virtual_ipaddress_excluded virtual_routes virtual_rules
		track_script track_interface authentication group url TCP_CHECK HTTP_GET SSL_GET SMTP_CHECK DNS_CHECK MISC_CHECK PING_CHECK UDP_CHECK`,
	`vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process vrrp_track_file virtual_server_group notification_email_from
		smtp_connect_timeout default_interface state interface virtual_router_id priority advert_int preempt_delay down_timer_adverts
		interval timeout fall rise delay terminate_delay fork_delay quorum quorum_max hysteresis delay_loop lb_algo lvs_sched lb_kind
		lvs_method protocol ip_family persistence_timeout persistence_granularity uthreshold lthreshold connect_timeout connect_port
		connect_ip bindto retry nb_get_retry delay_before_retry path digest regex virtualhost misc_timeout helo_name sni_name name type`,
	`virtual_server real_server sorry_server smtp_server weight user script_user`)

// countsByKeyword maps each keyword to the index of its list.
func countsByKeyword(lists ...string) map[string]int {
	counts := map[string]int{}
	for count, list := range lists {
		for keyword := range strings.FieldsSeq(list) {
			counts[keyword] = count
		}
	}
	return counts
}

// switches are the keywords that take an optional on or off.
var switches = strings.Fields(`smtp_alert smtp_alert_vrrp smtp_alert_checker vrrp_strict strict_mode inhibit_on_failure`)

var (
	onWords  = []string{"on", "true", "yes"}
	offWords = []string{"off", "false", "no"}
)

// choices has the values of the keywords whose readers take any other value for the default.
var choices = map[string][]string{
	"state":     {"MASTER", "BACKUP", "master", "backup"}, // readInstance explains lower case
	"ip_family": {"inet", "inet6"},
}

// checkValues warns about the words of a used statement that the conversion has ignored, or has not understood.
func (r *reader) checkValues(s *statement) {
	keyword, value := s.words[0], s.word(1)
	if count, isLimited := valueCounts[keyword]; isLimited && len(s.words)-1 > count {
		r.warnIgnoredWords(s, s.words[1+count:])
	}
	switch {
	case value == "":
	case slices.Contains(switches, keyword) && !slices.Contains(onWords, value) && !slices.Contains(offWords, value):
		r.warn(s.place, fmt.Sprintf("%s is neither on nor off: it is treated as on", s.text()), "use "+keyword+" on, or "+keyword+" off")
	case choices[keyword] != nil && !slices.Contains(choices[keyword], value):
		r.warn(s.place, fmt.Sprintf("%s has an unknown value: the default is used", s.text()), "use "+phrase.Or(choices[keyword][:2]))
	case keyword == "weight" && s.word(2) != "" && s.word(2) != "reverse" && s.word(2) != "noreverse":
		r.warnIgnoredWords(s, s.words[2:])
	}
}

func (r *reader) warnIgnoredWords(s *statement, words []string) {
	if strings.HasPrefix(words[0], "//") { // many tutorials write their remarks like this
		return
	}
	r.warn(s.place.On(words[0]), fmt.Sprintf("%q is not expected in the line of %s: it is omitted", printable(strings.Join(words, " ")), s.words[0]),
		"remove it, or put it where it belongs: keepalived reads one keyword or one entry per line")
}
