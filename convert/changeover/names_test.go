package changeover

import (
	"strings"
	"testing"

	"haven/config"
)

func TestGroupName(t *testing.T) {
	for line, want := range map[string]string{
		"IPaddr::10.0.0.100/24/eth0": "vip-100",
		"2001:db8::1:a0/64":          "vip-a0",
		"10.0.1.7":                   "vip-7",
		"MailTo::ops@example.org::Failover 10.0.0.100 apache2 cron":            "apache2",
		"MailTo::ops@example.org::Failover":                                    "mailto",
		"drbddisk::r0 Filesystem::/dev/drbd0::/srv/data 10.0.0.100":            "data",
		"drbddisk::r0 Filesystem::/dev/drbd0::/srv nfs-kernel-server 10.0.0.1": "nfs",
		"10.0.0.100 systemd:postfix.service":                                   "postfix",
		"ocf:heartbeat:mysql":                                                  "mysql",
		"systemd:a-unit-with-a-very-long-name@instance":                        "a-unit-with-a-very-long",
		"192.168.0.3 drbddisk::r0 dhcpd xinetd portmap nfs":                    "nfs",
		"192.168.0.3 dhcpd":                                                    "dhcpd",
		"10.0.0.100 killnfsd nfs-kernel-server":                                "nfs",
		"":                                                                     "group",
	} {
		var resources []config.Resource
		for word := range strings.FieldsSeq(line) {
			r, _ := config.ParseWord(word)
			resources = append(resources, r)
		}
		if got := GroupName(resources); got != want {
			t.Errorf("%q is named %q, want %q", line, got, want)
		}
	}
}
