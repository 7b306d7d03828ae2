package keepalived

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/problem"
	"haven/test/support/noneignored"
)

// everything uses the common keywords, with non-default values. %[1]s is the node's number
// and %[2]s is the last digit of its priority.
const everything = `$PORT=3128
global_defs {
  notification_email {
    ops@example.org
    night@example.org
  }
  notification_email_from ha@example.org
  smtp_server 10.0.0.25 2525
  smtp_connect_timeout 7
  router_id lb%[1]s
  script_user watcher
  default_interface eth5
  vrrp_garp_interval 0.1
  enable_script_security
}
vrrp_script haproxy {
  script "/usr/bin/killall -0 haproxy"
  interval 4
  timeout 3
  fall 5
  rise 6
}
vrrp_script deep {
  script "/etc/keepalived/deep.sh %[1]s"
  interval 8
  user root
}
vrrp_track_process squid {
  process squid
}
vrrp_track_file switch {
  file /run/switch
  weight 0
}
vrrp_sync_group pair {
  group {
    inside
    outside
  }
  notify_master /etc/keepalived/pair.sh
}
vrrp_instance inside {
  state BACKUP
  interface eth0
  virtual_router_id 51
  priority 10%[2]s
  advert_int 3
  smtp_alert
  preempt_delay 9
  authentication {
    auth_type PASS
    auth_pass hush
  }
  unicast_src_ip 10.0.0.1%[1]s
  virtual_ipaddress {
    10.0.0.100/24 brd 10.0.0.255 dev eth0 label eth0:web
    10.0.0.101/24 scope link
  }
  track_script {
    haproxy
    deep
  }
  track_process {
    squid
  }
  track_file {
    switch
  }
  track_interface {
    eth7
  }
  virtual_routes {
    10.9.0.0/16 via 10.0.0.1
  }
  virtual_rules {
    from 10.9.0.0/16 table 7
  }
  notify_backup "/etc/keepalived/backup.sh now" helper
  notify_fault /etc/keepalived/fault.sh
  notify /etc/keepalived/any.sh
}
vrrp_instance outside {
  virtual_router_id 52
  priority 10%[2]s
  virtual_ipaddress {
    192.0.2.100
  }
}
virtual_server 10.0.0.100 80 {
  delay_loop 11
  lb_algo sh
  lb_kind DR
  sh-port
  persistence_timeout 50
  persistence_granularity 255.255.255.0
  protocol TCP
  quorum 3
  hysteresis 1
  inhibit_on_failure
  virtualhost www.example.org
  quorum_down /etc/keepalived/quorum.sh
  sorry_server 10.0.0.77 80
  real_server 10.0.0.21 80 {
    weight 4
    uthreshold 900
    lthreshold 800
    notify_down "/etc/keepalived/down.sh 21"
    HTTP_GET {
      url {
        path /alive
        status_code 204
      }
      connect_port 8080
      connect_timeout 2
      retry 3
      delay_before_retry 4
    }
  }
  real_server 10.0.0.22 80 {
    MISC_CHECK {
      misc_path "/etc/keepalived/misc.sh 22"
      misc_timeout 6
      misc_dynamic
      user root
    }
  }
}
virtual_server 10.0.0.101 $PORT {
  lb_kind NAT
  protocol TCP
  real_server 10.0.0.23 3129 {
    SMTP_CHECK {
      helo_name probe.example.org
      bindto 10.0.0.1%[1]s
    }
  }
}
`

// rarer uses the less common keywords.
const rarer = `vrrp_script load {
  script "/usr/local/bin/load"
  weight -5 reverse
}
vrrp_track_process two {
  process "/usr/sbin/squid -N"
  quorum 2
  delay 3
  weight 20
}
vrrp_track_file drain {
  file /run/drain
  weight -30
}
vrrp_instance web {
  state MASTER
  interface eth0
  use_vmac vrrp7
  virtual_router_id 7
  priority 101
  advert_int 0.5
  garp_master_refresh 10
  mcast_src_ip 10.0.0.11
  virtual_ipaddress {
    10.0.0.100/24 dev eth0 home
    2001:db8::100/64
  }
  virtual_ipaddress_excluded {
    10.0.0.102/24
  }
  track_script {
    load weight 10
  }
  track_process {
    two
  }
  track_file {
    drain weight -40
  }
  track_interface {
    eth4 weight -20
  }
  smtp_alert
}
virtual_server_group many {
  10.0.0.100-101 443
  fwmark 7
}
virtual_server group many {
  delay_loop 5
  retry 4
  delay_before_retry 2
  protocol TCP
  alpha
  real_server 10.0.0.21 443 {
    lb_kind TUN
    SSL_GET {
      url {
        path /a
        digest 0123456789abcdef0123456789abcdef
        virtualhost a.example.org
      }
      url {
        path /b
        status_code 201
      }
      enable_sni
      sni_name tls.example.org
      http_protocol 1.1
      warmup 3
    }
  }
  real_server 10.0.0.22 443 {
    inhibit_on_failure
    TCP_CHECK {
      connect_ip 10.0.0.99
      bindto 10.0.0.11
      bind_port 999
    }
    PING_CHECK {
      connect_timeout 2
    }
  }
}
virtual_server 10.0.0.102 53 {
  protocol UDP
  ops
  persistence_engine sip
  real_server 10.0.0.31 53 {
    DNS_CHECK {
      type TXT
      name alive.example.org
    }
  }
  real_server 10.0.0.32 53 {
    UDP_CHECK {
      payload 0102
      min_reply_length 4
    }
  }
  real_server 10.0.0.33 53 {
    FILE_CHECK {
      track_file drain
    }
  }
}
include /etc/keepalived/none.conf
`

// TestNoWordIsIgnored: the converter drops no keyword or value silently.
func TestNoWordIsIgnored(t *testing.T) {
	read := func(texts ...string) (string, problem.List) {
		r := newReader()
		var nodes []*node
		for i, text := range texts {
			name := fmt.Sprintf("n%d", i+1)
			nodes = append(nodes, r.readNode(Source{name, name + ".conf"}, text))
		}
		c, err := r.convert(nodes)
		if err != nil {
			return err.Error(), nil
		}
		for i := range c.Warnings {
			c.Warnings[i].Excerpt = "" // quoting the line does not count as reporting it
		}
		return haventoml.Format(&c.Cluster) + strings.Join(c.Unsupported, "\n"), c.Warnings
	}
	file := func(n int) string { return fmt.Sprintf(everything, fmt.Sprint(n), fmt.Sprint(3-n)) }
	second := file(2)
	noneignored.Check(t, file(1), func(text string) (string, problem.List) { return read(text, second) },
		"example.org", "smtp_alert", // the other node's file has them too
		"enable_script_security", "router_id", "vrrp_garp_interval", "state BACKUP", // they make no difference here
	)
	noneignored.Check(t, rarer, func(text string) (string, problem.List) { return read(text) },
		"weight -5:reverse",               // track_script overrides this weight
		"smtp_alert",                      // there is no recipient
		"enable_sni",                      // always on in Haven
		"alpha", "warmup", "state MASTER", // they make no difference here
	)
}

// TestAdvice: a setting without an equivalent produces a warning with lines to paste.
func TestAdvice(t *testing.T) {
	const vip = "virtual_ipaddress {\n10.0.0.100/24\n}\n"
	alone := func(more string) string { return vrrp("web", 1, 100, more+"\n"+vip) }
	both := func(text string) []string {
		return []string{text, strings.Replace(text, "priority 100", "priority 90", 1)}
	}
	script := func(what string) string {
		return "vrrp_script chk {\n script \"" + what + "\"\n interval 7\n timeout 3\n fall 4\n rise 2\n user root\n}\n" + alone("track_script {\nchk\n}")
	}
	delays := alone("preempt_delay 9") + vrrp("b", 2, 100, "virtual_ipaddress {\n10.0.0.101\n}")
	server := func(options, check string) string {
		return alone("") + "virtual_server 10.0.0.100 514 {\ndelay_loop 9\n" + options + "\nreal_server 10.0.0.21 514 {\n" + check + "\n}\n}\n"
	}
	for _, test := range []struct {
		name    string
		files   []string
		warning []string // in one warning
		made    string   // expected in the output
	}{
		{"preempt_delay", both(alone("preempt\npreempt_delay 9")), []string{"doubles with each further move"}, `failback_delay = "9s"`},
		{"two delays", []string{delays, strings.ReplaceAll(delays, "priority 100", "priority 90")},
			[]string{"b fails back to n1 after 9s, not after 0s"}, ""},
		{"a virtual MAC", both(vrrp("web", 7, 100, "use_vmac\nvirtual_ipaddress {\n10.0.0.100/24 dev vrrp.7\n}")), nil, "10.0.0.100/24/eth0"},
		{"settings of the kernel", both("global_defs {\nlvs_timeouts tcp 900 udp 30\nlvs_sync_daemon eth1 web id 7\n}\n" + server("protocol TCP", "")),
			nil, "sync = { interface = \"eth1\", id = 7 }\ntimeouts = { tcp = \"15m\", udp = \"30s\" }"},
		{"a port and a page", both(server("protocol TCP", "TCP_CHECK {\n}\nHTTP_GET {\n}")), nil, `type = "http"`},
		{"a server on the virtual address", both(alone("") + "virtual_server 10.0.0.100 80 {\nprotocol TCP\nreal_server 10.0.0.100 8080 {\n}\n}\n"),
			nil, `"10.0.0.100:8080"`},
		{"mails about servers", both("global_defs {\nnotification_email {\na@b\n}\nsmtp_server mail\n}\n" + server("", "")), nil,
			`events = ["server", "director"]`},
		{"a local user", both("global_defs {\nnotification_email {\nroot\n}\nnotification_email_from ha\nsmtp_server localhost\n}\n" + alone("smtp_alert")),
			[]string{"root is treated as the local user root@localhost"}, "email = [\"root@localhost\"]\nfrom = \"ha@localhost\""},

		{"an interface without addresses",
			both(vrrp("web", 1, 100, "virtual_ipaddress {\n10.0.0.100/24 dev eth1\n}\ntrack_interface {\neth0\n}")), nil, `check = "eth0"`},
		{"the interface that VRRP runs over", both(vrrp("web", 1, 100, "virtual_ipaddress {\n10.0.0.100/24 dev eth1\n}")), nil, `check = "eth0"`},

		{"a udp service", both(server("protocol UDP", "")), []string{"not checked", `check = "dns"`}, ""},
		{"a udp service without protocol", both(server("", "")), []string{"not checked", `check = "dns"`}, ""},
		{"a tcp service", both(server("protocol TCP", "")), []string{"not checked", `check = "tcp"`}, ""},
		{"a check without a counterpart", both(server("protocol TCP", "BFD_CHECK {\nname x\n}")),
			[]string{"BFD_CHECK name x has no equivalent", `type = "exec"`}, ""},

		{"a check of keepalived", both(script("/usr/bin/killall -0 keepalived")), []string{"keepalived itself", "omitted"}, ""},
		{"a check of keepalived's unit", both(script("systemctl is-active --quiet keepalived.service")), []string{"keepalived itself"}, ""},
		{"a check of keepalived and more", both(script("pgrep keepalived && pgrep nginx")), []string{"also tests whether keepalived"}, "nginx"},
		{"a check of a similar name", both(script("killall -0 keepalived-exp")), nil, `process = "keepalived-exp"`},
		{"keepalived as a process", both("vrrp_track_process p {\nprocess keepalived\n}\n" + alone("track_process {\np\n}")),
			[]string{"keepalived itself"}, ""},
		{"a missing script", both(script("/opt/chk_haproxy.sh -v")), nil, `["/opt/chk_haproxy.sh", "-v"]`},
		{"no quotes", both(strings.Replace(script("killall -0 haproxy"), `"killall -0 haproxy"`, "killall -0 haproxy", 1)),
			[]string{"keepalived runs only killall"}, `process = "haproxy"`},
		{"single quotes", both(strings.Replace(script("x"), `"x"`, "'killall -0 haproxy'", 1)), nil, `process = "haproxy"`},
		{"single quotes of a server's check", both(server("protocol TCP", "MISC_CHECK {\nmisc_path 'pidof rsyslogd'\n}")),
			nil, `command = ["/usr/bin/env", "pidof", "rsyslogd"]`},

		{"a wrong priority", []string{strings.Replace(alone("state MASTER"), "priority 100", "priority 300", 1),
			strings.Replace(alone(""), "priority 100", "priority 150", 1)}, []string{`priority "300"`, "100 is used"}, `"n2,n1 `},
		{"no priority", []string{strings.Replace(alone("state MASTER"), "priority 100", "", 1),
			strings.Replace(alone(""), "priority 100", "priority 150", 1)}, nil, `"n1,n2 `},
		{"default interface", both("global_defs {\ndefault_interface eth3\n}\n" + strings.Replace(alone(""), "interface eth0", "", 1)),
			nil, "10.0.0.100/24/eth3"},
		{"a name in quotes", both(strings.Replace(script("killall -0 haproxy"), "vrrp_script chk", `vrrp_script "chk"`, 1)), nil, `check = "chk"`},
		{"a variable for one node", []string{"@n1 $P=150\n@n2 $P=90\n" + strings.Replace(alone(""), "priority 100", "priority $P", 1),
			"@n1 $P=150\n@n2 $P=90\n" + strings.Replace(alone(""), "priority 100", "priority ${P}", 1)}, nil, `"n1,n2 `},
		{"lines for an unknown node", both("@lb1 $P=150\n" + alone("")), []string{"@lb1 refers to a node for which no file was given", "lb1=FILE"}, ""},
		{"a script that is not defined", both("vrrp_script chk {\nscript \"killall -0 haproxy\"\n}\n" + alone("track_script {\nnone\n}")),
			[]string{"there is no vrrp_script none"}, ""},
		{"a script that is not tracked", both("vrrp_script chk {\nscript \"killall -0 haproxy\"\n}\n" + alone("track_script {\nnone\n}")),
			[]string{"no vrrp_instance tracks vrrp_script chk"}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := convert(t, test.files...)
			parse(t, c, "n1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n")
			if text := haventoml.Format(&c.Cluster); !strings.Contains(text, test.made) {
				t.Errorf("%s is missing in:\n%s", test.made, text)
			}
			if len(test.warning) > 0 && !slices.ContainsFunc(c.Warnings, func(w problem.Problem) bool {
				return !slices.ContainsFunc(test.warning, func(s string) bool { return !strings.Contains(w.String(), s) })
			}) {
				t.Errorf("%q is missing in:\n%v", test.warning, c.Warnings)
			}
		})
	}
}

// TestOwnService: a virtual_server whose only real server is the local node exists just to
// trigger failover. It is converted to a check instead of a director.
func TestOwnService(t *testing.T) {
	node := func(n, priority int) string {
		return vrrp("db", 1, priority, "virtual_ipaddress {\n10.0.0.100/24\n}") +
			fmt.Sprintf("virtual_server 10.0.0.100 3306 {\ndelay_loop 2\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.1%d 3306 {\n"+
				"notify_down /opt/stop-keepalived.sh\nTCP_CHECK {\nconnect_timeout 3\nretry 2\n}\n}\n}\n", n)
	}
	c := convert(t, node(1, 100), node(2, 90))
	want := "[groups]\ndb = { line = \"n1,n2 10.0.0.100/24/eth0\", auto_failback = true, needs = [{ check = \"tcp-3306\", strict = true }] }\n\n" +
		"[checks.tcp-3306]\nretry = 2\nretry_delay = \"1s\"\nport = 3306\n"
	if got := haventoml.FormatFragment(&c.Cluster); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	parse(t, c, "n1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n")
	if warning := c.Warnings.Error(); !strings.Contains(warning, "only monitors a local service (10.0.0.11:3306, 10.0.0.12:3306)") ||
		!strings.Contains(warning, "listen on 10.0.0.100") ||
		strings.Count(warning, "notify_down /opt/stop-keepalived.sh no longer runs") != 1 {
		t.Error(warning)
	}
	// The same two servers in both files are a pool.
	pool := strings.Replace(node(1, 100), "real_server 10.0.0.11 3306", "real_server 10.0.0.12 3306 {\nTCP_CHECK {\n}\n}\nreal_server 10.0.0.11 3306", 1)
	if c := convert(t, pool, pool); len(c.Cluster.Directors) != 1 || strings.Contains(haventoml.FormatFragment(&c.Cluster), "port = 3306") {
		t.Error(haventoml.FormatFragment(&c.Cluster))
	}
}

// TestTemplates: a file with unfilled placeholders is reported as a template.
func TestTemplates(t *testing.T) {
	for _, value := range []string{"{{ nic }}", "<NIC>", "<your interface>", "${NIC:-eth0}", "%NIC%", "@NIC@", "{% if x %}", "__NIC__"} {
		_, err := load(t, strings.Replace(vrrp("web", 1, 100, "virtual_ipaddress {\n10.0.0.100\n}"), "eth0", value, 1))
		if err == nil || !strings.Contains(err.Error(), "n1.conf:2: the file is a template: "+value+" is a placeholder") ||
			strings.Count(err.Error(), "fix:") != 1 {
			t.Errorf("%s: %v", value, err)
		}
	}
	if _, err := load(t, "vrrp_script a {\n script \"</dev/tcp/127.0.0.1/80 2>&1\"\n}\n"+watched("track_script {\na\n}")); err != nil {
		t.Error(err)
	}
}

// TestBracesInCommands: keepalived runs these, so they do not make the file a template.
func TestBracesInCommands(t *testing.T) {
	for command, word := range map[string]string{
		"/usr/bin/docker inspect -f '{{.State.Running}}' web": "{{.State.Running}}",
		"/bin/sh -c 'test -e ${F:-/x}'":                       "${F:-/x}",
	} {
		c := convert(t, "vrrp_script a {\n script \""+command+"\"\n}\n"+watched("track_script {\na\n}"))
		if got := haventoml.FormatFragment(&c.Cluster); !strings.Contains(got, word) ||
			!strings.Contains(c.Warnings.Error(), word+" is kept literally in the command") {
			t.Errorf("%s\n%v", got, c.Warnings)
		}
	}
}
