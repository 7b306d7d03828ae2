package ldirectord

import (
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/config/ldirectord"
	"haven/problem"
	"haven/test/support/noneignored"
)

// TestNoWordIsIgnored: `haven convert ldirectord` drops no directive or value silently.
func TestNoWordIsIgnored(t *testing.T) {
	const text = `checktimeout = 6
negotiatetimeout = 7
checkinterval = 8
failurecount = 2
quiescent = yes
cleanstop = no
callback = "/usr/local/bin/sync -a"
maintenancedir = /etc/ha.d/maintenance
logfile = "local0"
fallback = 127.0.0.1:80 gate
emailalert = "ops@example.org, night@example.org"
emailalertfrom = ld@example.org
emailalertfreq = 300
emailalertstatus = running,stopping
smtp = mail.example.org
virtual=10.0.0.100:80
    real=10.0.0.21:80 gate 5 "/alive", "fine"
    real=10.0.0.22->10.0.0.23:80 gate 3 l:10 u:20
    fallback=127.0.0.1:80 masq
    fallbackcommand = "/usr/local/bin/page web"
    service=http
    request="index.html"
    receive="Test"
    virtualhost = www.example.org
    httpmethod = GET
    checkport = 8080
    scheduler=sh
    schedflags=sh-port
    persistent=600
    netmask=255.255.255.0
    protocol=tcp
    checktype=3
    checkinterval = 9
    failurecount = 4
    servicename = "Web"
    comment = "the shop"
    monitorfile = "/var/log/web"
virtual=10.0.0.101:3306
    real=10.0.0.31:3306 masq
    service=mysql
    login = "probe"
    passwd = "hush"
    database = "shop"
    request = "SELECT 1"
virtual=1
    real=10.0.0.41 ipip
    protocol=fwm
    checktype=external
    checkcommand = /usr/local/bin/alive -x
virtual=10.0.0.102:5060
    real=10.0.0.51:5060 masq
    protocol=udp
    ops=yes
    service=sip
`
	noneignored.Check(t, text, func(text string) (string, problem.List) {
		f, err := ldirectord.Parse("ldirectord.cf", []byte(text), nil)
		if err != nil {
			return err.Error(), nil
		}
		c := Convert(f)
		return haventoml.FormatFragment(&c.Cluster) +
			strings.Join(c.Unsupported, "\n"), f.Warnings
	},
		"/alive:,",                                                     // the comma is optional
		"service=http", "service=mysql", "service=sip", "protocol=tcp", // implied by the port
		"protocol=fwm", // implied by the mark
	)
}

// TestLocalUser: Convert turns the recipient root into root@localhost and reports it. A
// file used in place keeps root.
func TestLocalUser(t *testing.T) {
	f, err := ldirectord.Parse("ldirectord.cf",
		[]byte("quiescent=no\nemailalert=root,ops@example.org\nvirtual=10.0.0.100:80\n    real=10.0.0.21:80 gate\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	c := Convert(f)
	if got := strings.Join(c.Cluster.Alerts[0].Email, " "); got != "root@localhost ops@example.org" ||
		!strings.Contains(strings.Join(c.Unsupported, "\n"), "root@localhost") {
		t.Errorf("%s %q", got, c.Unsupported)
	}
	if got := strings.Join(f.Alerts("")[0].Email, " "); got != "root ops@example.org" {
		t.Errorf("in place: %s", got)
	}
}

// A number as checktype becomes the key connects.
func TestPOPSWithNumericChecktype(t *testing.T) {
	f, err := ldirectord.Parse("ldirectord.cf", []byte("virtual=10.0.0.100:995\n real=10.0.0.21:995 gate\n checktype=3\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	if text := haventoml.FormatFragment(&Convert(f).Cluster); !strings.Contains(text, "connects = 3") {
		t.Error(text)
	}
}
