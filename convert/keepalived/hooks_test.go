package keepalived

import (
	"strings"
	"testing"

	"haven/config/haventoml"
)

func TestHooks(t *testing.T) {
	const (
		root    = "global_defs {\nscript_user root\n}\n"
		roles   = "notify_master \"/opt/role.sh master\"\nnotify_backup \"/opt/role.sh backup\"\n"
		checked = "vrrp_script a {\nscript \"systemctl is-active app\"\nweight 2\n}\n"
		track   = "track_script {\na\n}\n"
	)
	for _, test := range []struct {
		name, text string
		body       string // of role.sh
		want       []string
		warning    string
	}{
		{"each state", watched("notify_master /opt/a\nnotify_backup \"/opt/b 'x y'\"\nnotify_fault '/opt/c 1'\nnotify_stop /opt/d"), "",
			[]string{`start = ["/opt/a"]`, `standby = ["/opt/b", "x y"]`, `failed = ["/opt/c", "1"]`, `shutdown = ["/opt/d"]`}, ""},
		{"any state", watched("notify /opt/role.sh"), "echo $3",
			[]string{`standby = ["/opt/role.sh", "INSTANCE", "web", "BACKUP", "100"]`, `"FAULT"`, `"STOP"`}, ""},
		{"the priority is read", watched("notify /opt/role.sh"), `echo "$@"`,
			[]string{`"MASTER", "100"]`}, "on every node, the notify script gets the priority of n1"},
		{"a sync group", "vrrp_sync_group all {\ngroup {\nweb\n}\nnotify /opt/g\n}\n" + watched("notify_master /opt/a"), "",
			[]string{`start = ["/bin/sh", "-c", "/opt/a; /opt/g GROUP all MASTER 0"]`}, ""},
		{"one user", watched("notify_master /opt/a ha"), "", []string{`start = ["/opt/a"]`, `user = "ha"`}, ""},
		{"two users", watched("notify_master /opt/a ha\nnotify_backup /opt/b"), "",
			[]string{`start = ["/usr/bin/env", "runuser", "-u", "ha", "--", "/opt/a"]`, `standby = ["/opt/b"]`}, ""},
		{"a long sleep", watched(roles), "sleep 1m", []string{`timeout = "1m30s"`}, ""},
		{"no address", checked + vrrp("cloud", 1, 100, track+"notify_master /opt/claim"), "", []string{`"n1,n2 Dummy"`, `check = "a"`}, ""},
		{"other arguments", watched("@n1 notify_master \"/opt/a 2\"\n@n2 notify_master \"/opt/a 1\""), "",
			[]string{"case $HAVEN_NODE in n1) /opt/a 2;; n2) /opt/a 1;; esac"}, ""},
		{"routes",
			watched("virtual_routes {\nblackhole 10.9.0.0/16 no_track\nsrc 10.0.0.100 to 10.8.0.0/16 gw 10.0.0.1\n}\n" +
				"virtual_rules {\nfrom fd00::1 table 7\n}"), "",
			[]string{
				` route::10.8.0.0/16::10.0.0.1::src=10.0.0.100"`,
				`"ip -4 route prepend protocol 94 blackhole 10.9.0.0/16; ip -6 rule add protocol 94 from fd00::1 table 7"`,
				`"ip -6 rule del protocol 94 from fd00::1 table 7; ip -4 route del protocol 94 blackhole 10.9.0.0/16"`,
			}, ""},
		{"servers", watched("") + "virtual_server 10.0.0.100 80 {\nprotocol TCP\nquorum_up /opt/q\n" +
			"real_server 10.0.0.21 80 {\nnotify_down \"/opt/d 21\"\n}\n}\n", "",
			[]string{`server_down = ["/bin/sh", "-c", "case $3 in 10.0.0.21:80) /opt/d 21;; esac", "sh"]`,
				`quorum_up = ["/bin/sh", "-c", "/opt/q", "sh"]`}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := withScript(t, root+test.text, "role.sh", test.body)
			got := haventoml.FormatFragment(&c.Cluster)
			for _, want := range test.want {
				if !strings.Contains(got, want) {
					t.Errorf("%s is missing in:\n%s", want, got)
				}
			}
			if !strings.Contains(c.Warnings.Error(), test.warning) {
				t.Error(c.Warnings)
			}
		})
	}
}

// An adoption runs no start hook, so the plan must not simply delete keepalived's rules.
func TestPlanKeepsRules(t *testing.T) {
	c := convert(t, vrrp("web", 1, 100, "virtual_ipaddress {\n10.0.0.100/24\n}\nvirtual_rules {\nfrom 10.0.0.100 table 7\n}"))
	if plan := c.Plan.String(); !strings.Contains(plan, "; then ip -4 rule add protocol 94 from 10.0.0.100 table 7; else") {
		t.Error(plan)
	}
}
