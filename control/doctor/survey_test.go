package doctor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/protocol"
	"haven/config"
	"haven/control"
)

func firewalldWith(zones string) map[string]string {
	return map[string]string{
		"firewall-cmd --state": "running\n", "firewall-cmd --get-default-zone": "public\n",
		"firewall-cmd --list-all-zones": zones, "firewall-cmd --permanent --list-all-zones": zones,
	}
}

func nftWith(rule string) map[string]string {
	return map[string]string{"nft list ruleset": strings.Replace(filtered, "RULE", "\t\t"+rule, 1)}
}

func TestPortFacts(t *testing.T) {
	files := map[string]string{
		"/usr/lib/firewalld/services/mysql.xml": `<service><port protocol="tcp" port="3306"/></service>`,
		"/etc/firewalld/services/shop.xml":      `<service><include service="shop"/><include service="mysql"/></service>`,
		"/etc/firewalld/services/old.xml":       `<service><!-- <port protocol="tcp" port="3306"/> --></service>`,
	}
	const trustsNodes = "\nlan (active)\n  target: ACCEPT\n  sources: 10.0.0.11 10.0.0.12\n"
	for _, c := range []struct {
		programs map[string]string
		want     string
	}{
		{nil, "open"},
		{firewalldWith(zone("mysql", "")), "open"},
		{firewalldWith(zone("shop", "")), "open"},
		{firewalldWith(zone("", "3306/tcp")), "open"},
		{firewalldWith(zone("old", "3306/udp")), "closed firewall-cmd --permanent --zone=public --add-port=3306/tcp"},
		{firewalldWith(zone("ssh", "") + trustsNodes), "restricted firewall-cmd"},
		{map[string]string{"ufw status verbose": ufwText("3306/tcp  ALLOW IN  10.0.0.0/24")}, "open"},
		{map[string]string{"ufw status verbose": ufwText("694  ALLOW IN  Anywhere")}, "closed ufw allow 3306/tcp"},
		{nftWith("tcp dport { 80, 3306 } accept"), "open"},
		{nftWith("ip saddr 192.0.2.0/24 tcp dport 3306 accept"), "restricted nft"},
		{nftWith("udp dport 694 accept"), "closed nft insert rule inet filter input tcp dport 3306 accept"},
	} {
		m := (&fixture{files: files, programs: c.programs}).machine(t)
		facts := portFacts(t.Context(), m, m.groups()[0])
		if len(facts) != 1 || !strings.HasPrefix(facts[0].Value+" "+facts[0].Fix, c.want) {
			t.Errorf("%v: got %+v, want %s", c.programs, facts, c.want)
		}
	}
}

func TestPortsAreCompared(t *testing.T) {
	open := nftWith("tcp dport 3306 accept")
	closed := nftWith("udp dport 694 accept")
	diagnose := func(node string, programs map[string]string) control.Diagnosis {
		d := control.Diagnosis{Node: node, Facts: map[string]string{}}
		addPortFacts(t.Context(), (&fixture{programs: programs}).machine(t), d.Facts)
		return d
	}
	all := []control.Diagnosis{diagnose("n1", closed), diagnose("n2", closed)}
	comparePorts(all)
	if len(all[0].Findings)+len(all[1].Findings) > 0 {
		t.Errorf("a port that is closed on all nodes is reported: %+v", all)
	}
	all = []control.Diagnosis{diagnose("n1", open), diagnose("n2", closed)}
	comparePorts(all)
	const want = "blocks port 3306/tcp of group db, which is open on n1"
	if found := all[1].Findings; len(all[0].Findings) > 0 || len(found) != 1 || !strings.HasSuffix(found[0].Headline, want) {
		t.Errorf("got %+v", all)
	}
}

// TestSurvey: the firewall is read again only after a change, and a timeout is no evidence
// until it lasts.
func TestSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Surveyor
		cluster := (&fixture{}).machine(t).Cluster
		survey := func(ports string, hangs bool) (value string, programs int) {
			answers := map[string]string{"nft --stateless list ruleset": ports}
			maps.Copy(answers, firewalldWith(zone("ssh", ports)))
			m := (&fixture{programs: answers}).machine(t)
			m.Cluster = cluster
			run := m.Run
			m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
				programs++
				if hangs && program == "firewall-cmd" {
					time.Sleep(runTimeout)
					return "", false
				}
				return run(ctx, program, args...)
			}
			facts, ok := s.Survey(t.Context(), m, false)
			if !ok {
				return "unknown", programs
			}
			if facts["db"][0].Unconditional {
				return "fault", programs
			}
			return facts["db"][0].Value, programs
		}
		if got, _ := survey("", false); got != portClosed {
			t.Errorf("at first: %s", got)
		}
		if got, programs := survey("", false); got != portClosed || programs != 1 {
			t.Errorf("without a change: %s, after %d programs", got, programs)
		}
		if got, _ := survey("3306/tcp", true); got != "unknown" {
			t.Errorf("after a timeout: %s", got)
		}
		if got, _ := survey("3306/tcp", false); got != portOpen {
			t.Errorf("after a change: %s", got)
		}
		for range surveyAttempts - 1 {
			survey("", true)
		}
		if got, _ := survey("", true); got != "fault" {
			t.Errorf("after %d timeouts: %q, want a fault", surveyAttempts, got)
		}
		if got, _ := survey("3306/tcp", false); got != portOpen {
			t.Errorf("after the timeouts have ended: %s", got)
		}
	})
}

func TestSurveyFindsFaultsOfAStandby(t *testing.T) {
	for _, c := range []struct {
		fixture fixture
		want    string
	}{
		{
			fixture{change: exportsTarget, files: map[string]string{"/etc/tgt/targets.conf": "<target " + iqn + ">"}},
			"tgt configures " + iqn,
		},
		{
			fixture{
				change:   func(m *Machine) { m.Cluster.Groups[0].Resources = []config.Resource{{Agent: "native:nfs"}} },
				programs: map[string]string{"nfsconf --dump": "[nfsd]\n vers3 = n\n"},
			},
			"vers3 = n",
		},
	} {
		facts, _ := new(Surveyor).Survey(t.Context(), c.fixture.machine(t), false)
		if !slices.ContainsFunc(facts["db"], func(f protocol.Fact) bool { return strings.Contains(f.Fault, c.want) }) {
			t.Errorf("got %+v, want the fault %q", facts, c.want)
		}
	}
}

func TestMissingUserIsAFact(t *testing.T) {
	m := (&fixture{}).machine(t)
	if got := m.userFact("postgres"); got.Value == "" || !strings.Contains(got.Fault, "not in /etc/passwd") {
		t.Errorf("got %+v", got)
	}
}

// Debian's firewalld does not install the program nft.
func TestSurveyNoticesAChangeWithoutNft(t *testing.T) {
	var s Surveyor
	cluster := (&fixture{}).machine(t).Cluster
	for _, c := range []struct {
		name          string
		stored, ports string
		recheck       bool
		want          string
	}{
		{"at first", "", "", false, portClosed},
		{"a permanent change", "3306/tcp", "3306/tcp", false, portOpen},
		{"a runtime change, while a difference is reported", "3306/tcp", "", true, portClosed},
	} {
		files := map[string]string{"/etc/firewalld/zones/public.xml": c.stored}
		m := (&fixture{files: files, programs: firewalldWith(zone("ssh", c.ports))}).machine(t)
		m.Cluster = cluster
		if facts, _ := s.Survey(t.Context(), m, c.recheck); facts["db"][0].Value != c.want {
			t.Errorf("%s: got %+v, want %s", c.name, facts, c.want)
		}
	}
}

func TestFailoverChecksBlameTheRightGroup(t *testing.T) {
	aws := map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n"}
	awsNIC := map[string]string{"/sys/class/dmi/id/sys_vendor": "Amazon EC2\n", "/sys/class/net/eth0/device": ""}
	runs := func(agent string) func(*Machine) {
		return func(m *Machine) {
			g := &m.Cluster.Groups[0]
			g.Resources = append(g.Resources, config.Resource{Name: agent, Agent: agent})
		}
	}
	wrongSource := map[string]string{listSockets: socket("0.0.0.0", "unbound")}
	resolver := func(m *Machine) {
		runs("unbound")(m)
		answersFrom("127.0.0.1")(m)
	}
	drbdConf := func(handler string) map[string]string {
		return map[string]string{
			"/usr/bin/haven": "",
			"/etc/drbd.conf": `resource r0 { disk { fencing resource-only; } handlers { fence-peer "` + handler + `"; } }`,
		}
	}
	for name, c := range map[string]struct {
		fixture fixture
		want    string
	}{
		"a good machine":       {fixture{}, ""},
		"a cloud":              {fixture{files: awsNIC}, "cloud"},
		"a tunnel in a cloud":  {fixture{files: aws}, ""},
		"a restart policy":     {fixture{programs: engine("docker start -a db", "docker.service", "/db always")}, "containers"},
		"a resolver":           {fixture{programs: wrongSource, change: resolver}, "dns"},
		"DNS beside the group": {fixture{programs: wrongSource, change: answersFrom("127.0.0.1")}, ""},
		"a missing handler":    {fixture{files: drbdConf("/opt/haven drbd fence-peer"), change: runs("drbddisk")}, "drbd"},
		"a good handler":       {fixture{files: drbdConf("/usr/bin/haven drbd fence-peer"), change: runs("drbddisk")}, ""},
		"masquerade": {fixture{
			files:    map[string]string{"/etc/conntrackd/conntrackd.conf": "Sync {}"},
			programs: map[string]string{"nft list ruleset": "oifname \"eth0\" masquerade\n"},
		}, "masquerade"},
	} {
		m := c.fixture.machine(t)
		m.Cluster.Groups = append(m.Cluster.Groups, config.Group{Name: "other", Nodes: []string{m.Node}})
		facts, _ := new(Surveyor).Survey(t.Context(), m, false)
		got := ""
		for _, f := range facts["db"] {
			if f.Unconditional {
				got += f.Name
			}
		}
		if got != c.want || len(facts["other"]) > 0 {
			t.Errorf("%s: got %+v, want the fault %q", name, facts, c.want)
		}
	}
}

func TestMissingStartHookIsAFact(t *testing.T) {
	g := config.Group{Hooks: config.GroupHooks{Start: []string{t.TempDir() + "/move-route"}}}
	if got := hookFacts(&g); len(got) != 1 || !strings.Contains(got[0].Fault, "move-route was not found on this node") {
		t.Errorf("got %+v", got)
	}
}
