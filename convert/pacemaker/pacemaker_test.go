package pacemaker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"haven/agents"
	"haven/agents/standard"
	"haven/config/haventoml"
	"haven/convert/changeover"
	"haven/problem"
	"haven/resources"
	"haven/test/support/machine"
)

// registry asks no OCF agent for its meta-data, so the results do not depend on what is installed.
var registry = standard.New(standard.Options{})

func read(t testing.TB, name string) File {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return File{name, text}
}

func convertFiles(t *testing.T, cib, corosync string) *changeover.Conversion {
	t.Helper()
	return convert(t, read(t, cib), read(t, corosync), registry)
}

// convert also checks that the result passes verify.
func convert(t *testing.T, cib, corosync File, registry *agents.Registry) *changeover.Conversion {
	t.Helper()
	made, err := Convert(cib, &corosync, registry)
	if err != nil {
		t.Fatal(err)
	}
	made.ProtectMailQueues(&made.Cluster)
	made.ProtectStorage(&made.Cluster, false)
	text := haventoml.Format(&made.Cluster)
	if _, err := (standard.Source{File: "haven.toml", Text: text}).Read(); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return made
}

func TestWholeClusters(t *testing.T) {
	for cib, corosync := range map[string]string{"nfs": "two", "web": "two", "apart": "two", "order": "three", "scores": "three"} {
		if made := convertFiles(t, cib+".xml", corosync+".conf"); len(made.Unsupported) > 0 {
			t.Errorf("%s: %q", cib, made.Unsupported)
		}
	}
}

// A node in standby makes the status a warning, so the plan must not wait for OK.
func TestPlanDoesNotWaitForTheEndOfAStandby(t *testing.T) {
	for state, want := range map[string]bool{"on": true, "off": false} {
		cib := read(t, "web.xml")
		cib.Text = []byte(strings.Replace(string(cib.Text), `uname="n2"/>`, `uname="n2">`+params("standby="+state)+"</node>", 1))
		steps := fmt.Sprint(convert(t, cib, read(t, "two.conf"), registry).Plan.Steps)
		if strings.Contains(steps, "failover-suspended") != want || strings.Contains(steps, "haven status -s") == want {
			t.Errorf("standby=%s: %s", state, steps)
		}
	}
}

// set returns a set of pairs, given as name=value.
func set(kind string, pairs ...string) string {
	text := "<" + kind + ">"
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		text += fmt.Sprintf(`<nvpair name=%q value=%q/>`, name, value)
	}
	return text + "</" + kind + ">"
}

func params(pairs ...string) string { return set("instance_attributes", pairs...) }

// wrapped returns parameters as Heartbeat 2 writes them.
func wrapped(pairs ...string) string {
	return in("instance_attributes", "", set("attributes", pairs...))
}

func meta(pairs ...string) string { return set("meta_attributes", pairs...) }

func resource(id, agent string, parts ...string) string {
	class, kind, _ := strings.Cut(agent, ":")
	if provider, name, ok := strings.Cut(kind, ":"); ok {
		return fmt.Sprintf(`<primitive id=%q class=%q provider=%q type=%q>%s</primitive>`, id, class, provider, name, strings.Join(parts, ""))
	}
	return fmt.Sprintf(`<primitive id=%q class=%q type=%q>%s</primitive>`, id, class, kind, strings.Join(parts, ""))
}

// ops returns a start, a stop and a monitor with one timeout.
func ops(timeout, interval string) string {
	return fmt.Sprintf(`<operations><op name="start" timeout=%q/><op name="stop" timeout=%[1]q/><op name="monitor" timeout="20s" interval=%q/></operations>`,
		timeout, interval)
}

func units(ids ...string) (text string) {
	for _, id := range ids {
		text += resource(id, "systemd:"+id)
	}
	return text
}

func in(kind, id string, parts ...string) string {
	return fmt.Sprintf("<%s id=%q>%s</%[1]s>", kind, id, strings.Join(parts, ""))
}

func refs(attrs string, ids ...string) string {
	return "<resource_set " + attrs + `><resource_ref id="` + strings.Join(ids, `"/><resource_ref id="`) + `"/></resource_set>`
}

// example is a cluster and what it must become. Fencing is off unless the options say otherwise.
type example struct {
	name                         string
	options                      []string
	resources, constraints, rest string
	corosync                     string   // added to corosync.conf
	three                        bool     // there are three nodes
	has, lacks                   []string // in haven.toml
	warned, lost                 []string // in the messages; lost has an entry for each
	refused                      string   // in the errors; empty: there are none
}

func (e example) files(t testing.TB) (cib, corosync File) {
	nodes := `<node id="1" uname="n1">` + params("site=east") + `</node><node id="2" uname="n2"/>`
	if !strings.Contains(e.constraints, "site") {
		nodes = `<node id="1" uname="n1"/><node id="2" uname="n2"/>`
	}
	if corosync = read(t, "two.conf"); e.three {
		nodes, corosync = nodes+`<node id="3" uname="n3"/>`, read(t, "three.conf")
	}
	corosync.Text = []byte(strings.Replace(string(corosync.Text), "\ttwo_node: 1\n", cmp.Or(e.corosync, "\ttwo_node: 1\n"), 1))
	return File{"cib.xml", fmt.Appendf(nil, "<cib><configuration>\n<crm_config>%s</crm_config>\n<nodes>%s</nodes>\n<resources>%s</resources>\n"+
		"<constraints>%s</constraints>\n%s</configuration><status/></cib>",
		set("cluster_property_set", append(e.options, "stonith-enabled=false")...), nodes, e.resources, e.constraints, e.rest)}, corosync
}

var (
	fenced = []string{"stonith-enabled=true"}
	vip    = resource("vip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100"))
	drbd   = resource("r0", "ocf:linbit:drbd", params("drbd_resource=r0"))
	pings  = in("clone", "c", resource("p", "ocf:pacemaker:ping", params("host_list=10.0.0.1 10.0.0.2", "multiplier=100")))
)

const isMain = "it is a main resource"

const onPrimary = `<rsc_colocation rsc="vip" with-rsc="m" with-rsc-role="Promoted" score="INFINITY"/>`

func rule(attrs, expression string) string {
	return `<rsc_location id="l" rsc="vip"><rule id="r" ` + attrs + "><expression " + expression + "/></rule></rsc_location>"
}

var examples = []example{
	{name: "an OCF agent keeps its instance name", resources: resource("lun1", "ocf:heartbeat:iSCSILogicalUnit", params("lun=1")),
		has: []string{`OCF_RESOURCE_INSTANCE = "lun1"`, `agent = "manual"`}, warned: []string{"NO AUTOMATIC FAILOVER"}},
	{name: "a parameter that the native agent lacks",
		resources: resource("vip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100", "network_namespace=a")), has: []string{`"ocf:heartbeat:IPaddr2"`}},
	{name: "a parameter that the native agent does not need", resources: resource("vip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100", "arp_count=9")),
		has: []string{`vip = "n1 10.0.0.100"`}, lacks: []string{"[resources"}},
	{name: "short words, without the timeouts that the tools write",
		resources: in("master", "m", drbd) + in("group", "g_web",
			resource("fs", "ocf:heartbeat:Filesystem", params("device=/dev/drbd0", "directory=/srv", "options=noatime"), ops("60s", "10s")),
			resource("ip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100", "cidr_netmask=255.255.255.0", "nic=eth0", "iflabel=web"), ops("20s", "1s")),
			resource("ip6", "ocf:heartbeat:IPv6addr", params("ipv6addr=fd00::1", "cidr_netmask=64"), meta("migration-threshold=1")),
			resource("p_www", "systemd:nginx", ops("100", "60")), resource("p_lb", "systemd:ldirectord")),
		constraints: `<rsc_colocation rsc="g_web" with-rsc="m" with-rsc-role="Master" score="INFINITY"/>`,
		has: []string{"web", "n1 drbddisk::r0 Filesystem::/dev/drbd0::/srv::auto::noatime 10.0.0.100/24/eth0:web fd00::1/64",
			"nginx", "systemd:ldirectord"},
		lacks: []string{"[resources", "g_web"}, warned: []string{"instead of the 100s that pcs and crmsh set"}},
	{name: "what a word cannot say gets a table",
		resources: resource("fs", "ocf:heartbeat:Filesystem", params("device=s:/a", "directory=/my files")) +
			resource("db", "systemd:mariadb", meta("shared_data=true"), ops("5min", "10s")) + resource("www", "ocf:heartbeat:nginx", ops("20s", "5s")),
		has:   []string{`directory = "/my files"`, "[resources.mariadb]\nstart = ", `monitor = { interval = "5s" }`},
		lacks: []string{"OCF_RESOURCE_INSTANCE", "10s", "20s"}},
	{name: "an interface without a mask", resources: resource("vip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100", "nic=eth0:1")),
		has: []string{`vip = "n1 10.0.0.100//eth0:1"`}},
	{name: "a colocation does not put a mount after its service",
		resources:   units("smbd") + resource("fs", "ocf:heartbeat:Filesystem", params("device=/dev/sdb", "directory=/srv")),
		constraints: `<rsc_colocation rsc="fs" with-rsc="smbd" score="INFINITY"/>`,
		has:         []string{"n1 Filesystem::/dev/sdb::/srv::auto smbd"}, warned: []string{"two nodes may write at once"}},
	{name: "a mount follows the device that it is colocated with",
		resources:   resource("fs_mail", "ocf:heartbeat:Filesystem", params("device=/dev/rbd0", "directory=/mail")) + resource("image", "ocf:ceph:rbd"),
		constraints: `<rsc_colocation rsc="fs_mail" with-rsc="image" score="INFINITY"/>`,
		has:         []string{"mail = ", "n1 image Filesystem::/dev/rbd0::/mail::auto"}, lacks: []string{"fs_mail"},
		warned: []string{"two nodes may write at once"}},
	{name: "settings that Pacemaker ignores too",
		resources: resource("a", "lsb:a", meta("resource-failure-stickiness=-INFINITY"),
			`<operations><op name="monitor" interval="30s">`+params("depth=0")+`</op></operations>`),
		has: []string{`a = "n1 lsb:a"`}},
	{name: "a clone's settings among its parameters", resources: in("master", "m", params("master-max=1", "clone-max=2", "notify=true"), drbd) + vip,
		constraints: onPrimary, has: []string{"n1 drbddisk::r0 10.0.0.100"}, warned: []string{"two nodes may write at once"}},
	{name: "groups that are spread over equal nodes name one node each", three: true, resources: units("a", "b", "c"),
		has: []string{`a = "n1 a"`, `b = "n2 b"`, `c = "n3 c"`}, warned: []string{"among nodes with equal scores"}},
	{name: "a chain is named after its service", resources: vip + resource("p_shop", "systemd:tomcat10") + units("cron"),
		constraints: `<rsc_colocation score="INFINITY">` + refs("", "vip", "p_shop", "cron") + "</rsc_colocation>",
		has:         []string{`shop = "n1 10.0.0.100 tomcat10 cron"`}},
	{name: "templates, references and defaults",
		resources: `<template id="t" class="ocf" provider="acme" type="thing">` + params("a=template", "b=template") +
			`<operations id="ops"><op name="monitor" interval="1min" on-fail="block"/></operations></template>` +
			`<primitive id="x" template="t">` + params("a=own") + meta("migration-threshold=5") + `</primitive>` +
			resource("y", "lsb:y", `<operations id-ref="ops"/>`),
		rest: in("rsc_defaults", "", meta("migration-threshold=7", "failure-timeout=PT2M")) + in("op_defaults", "", meta("timeout=90")),
		has: []string{`a = "own", b = "template"`, "failure_limit = 5", "failure_limit = 7", `failure_timeout = "2m"`, `[resources."lsb:y"]`, `"1m30s"`,
			`on_failure = "block"`}},
	{name: "a deeper monitor", resources: resource("fs", "ocf:heartbeat:Filesystem", params("device=s:/a", "directory=/a", "fstype=nfs"),
		`<operations><op name="monitor" interval="20">`+params("OCF_CHECK_LEVEL=20")+`</op><op name="monitor" interval="60"/></operations>`),
		has: []string{`OCF_CHECK_LEVEL = "20"`}, lacks: []string{"split_brain"}, lost: []string{"an additional monitor operation of fs"}},
	{name: "an earlier set follows the later one", resources: units("a", "b", "c"),
		constraints: `<rsc_colocation score="INFINITY">` + refs(`sequential="false"`, "a", "b") + refs("", "c") + "</rsc_colocation>",
		has:         []string{`"n1 c a b"`}},
	{name: "an order of stops", resources: units("a", "b"),
		constraints: `<rsc_colocation rsc="b" with-rsc="a" score="500"/><rsc_order first="a" first-action="stop" then="b"/>`,
		has:         []string{`"n1 b a"`}, warned: []string{"is an optional colocation"}},
	{name: "DRBD starts first", resources: vip + in("master", "m", drbd),
		constraints: `<rsc_colocation rsc="m" rsc-role="Master" with-rsc="vip" score="INFINITY"/>`, has: []string{`"n1 drbddisk::r0 10.0.0.100"`}},
	{name: "DRBD's own constraint", resources: in("master", "m", drbd),
		constraints: `<rsc_location id="drbd-fence-by-handler-r0-m" rsc="m" node="n1" score="-INFINITY"/>`,
		lacks:       []string{"nodes = "}, warned: []string{"a group by itself"}, lost: []string{"peer is outdated"}},
	{name: "two primaries", resources: in("master", "m", drbd, meta("master-max=2")), lost: []string{"on several nodes at once"}, refused: isMain},
	{name: "a promotable agent", resources: vip + in("clone", "m", resource("db", "ocf:heartbeat:db2"), meta("promotable=true")), constraints: onPrimary,
		lost: []string{"cib.xml:4: resource db (ocf:heartbeat:db2): only a promotable DRBD"}, refused: "vip depends on it"},
	{name: "PAF", constraints: onPrimary, lacks: []string{"primary::"},
		resources: vip + in("clone", "m", resource("db", "ocf:heartbeat:pgsqlms", params("pgdata=/etc/postgresql/15/shop")), meta("promotable=true")),
		lost:      []string{"how-to/postgresql.md"}, refused: "vip depends on it"},
	{name: "a promotable MariaDB", constraints: onPrimary, lacks: []string{"primary::", "sesame"},
		resources: vip + in("master", "m", resource("db", "ocf:heartbeat:mysql", params("replication_passwd=sesame"))),
		lost:      []string{"how-to/mariadb.md"}, refused: "vip depends on it"},
	{name: "a promotable Redis", resources: in("master", "m", resource("db", "ocf:heartbeat:redis")), lost: []string{"how-to/redis.md"}, refused: isMain},
	{name: "a cloned unit", resources: vip + in("clone", "c", units("haproxy")), lacks: []string{"haproxy"},
		constraints: `<rsc_colocation rsc="vip" with-rsc="c" score="INFINITY"/>`, lost: []string{"how-to/haproxy.md"}, refused: "vip depends on it"},
	{name: "a cloned OCF agent that avoids a node", resources: vip + in("clone", "c", resource("www", "ocf:heartbeat:nginx", params("port=81"))),
		constraints: `<rsc_location rsc="c" node="n2" score="-INFINITY"/>`, lacks: []string{"www"}, lost: []string{"Haven has no clones"}, refused: isMain},
	{name: "a clone that nothing needs", resources: units("a") + in("clone", "c", units("chrony")), lost: []string{"Haven has no clones"}},
	{name: "a clone that starts first", resources: units("a") + in("clone", "c", units("b")), constraints: `<rsc_order first="c" then="a"/>`,
		lost: []string{"Haven has no clones"}, refused: "a depends on it"},
	{name: "Pacemaker's own monitor", resources: vip + in("clone", "c", resource("m", "ocf:pacemaker:SysInfo")), lost: []string{"resource m"}},
	{name: "the last member of a group", resources: in("group", "g", vip, resource("a", "upstart:a")), lost: []string{"class upstart"}, refused: isMain},
	{name: "a bundle", resources: vip + `<bundle id="b"/>`, lost: []string{"no bundles"}, refused: isMain},
	{name: "parameters by rule", resources: units("a") + resource("vip", "ocf:heartbeat:IPaddr2", in("instance_attributes", "i", "<rule/>")),
		lost: []string{"depend on a rule"}, refused: isMain},
	{name: "Heartbeat 2", has: []string{`"n1 drbddisk::r0 b a 10.0.0.100"`, `on_failure = "block"`}, lost: []string{"off (lsb:off): it is disabled"},
		resources: units("a") + resource("b", "systemd:b", `<operations><op name="monitor" interval="9s" on_fail="block"/></operations>`) +
			resource("vip", "ocf:heartbeat:IPaddr", wrapped("ip=10.0.0.100")) + resource("off", "lsb:off", wrapped("target_role=stopped")) +
			in("master_slave", "m", wrapped("clone_max=2", "master_max=1"), resource("r0", "ocf:heartbeat:drbd", wrapped("drbd_resource=r0"))),
		constraints: `<rsc_colocation from="a" to="m" to_role="master" score="INFINITY"/><rsc_colocation from="b" to="a" score="INFINITY"/>` +
			`<rsc_colocation from="vip" to="a" score="INFINITY"/><rsc_order from="b" type="before" to="a"/><rsc_order from="vip" type="after" to="a"/>` +
			`<rsc_order from="b" action="start" to="m" to_action="promote"/>`},
	{name: "cloned storage", resources: in("clone", "c", resource("vg", "ocf:heartbeat:LVM")) +
		in("clone", "d", resource("fs", "ocf:heartbeat:Filesystem", params("device=/dev/a", "directory=/a", "fstype=gfs2"))),
		lacks: []string{"[resources."}, lost: []string{"storage that is active on several nodes", "lock manager"}, refused: isMain},
	{name: "a clone that follows an address", resources: vip + in("clone", "c", units("haproxy")),
		constraints: `<rsc_colocation rsc="c" with-rsc="vip" score="INFINITY"/>`, has: []string{`"n1 10.0.0.100 haproxy"`}},
	{name: "what is disabled is not started", resources: in("group", "g", units("a"), resource("b", "lsb:b", meta("target-role=Stopped")), units("c")),
		has: []string{`g = "n1 a"`}, lost: []string{"resource b (lsb:b): it is disabled", "cannot run without b"}},
	{name: "what is not managed", resources: resource("a", "lsb:a", meta("is-managed=false")), warned: []string{"haven resource unmanage a"}},
	{name: "a soft anti-colocation", resources: units("a", "b"), constraints: `<rsc_colocation rsc="a" with-rsc="b" score="-5000"/>`,
		has: []string{"[groups]\nb = ", `apart = [{ group = "b", weight = 1000 }]`}},
	{name: "a soft anti-colocation beside an order", resources: units("a", "b"),
		constraints: `<rsc_colocation rsc="a" with-rsc="b" score="-50"/><rsc_order first="b" then="a"/>`,
		has:         []string{`after = ["b"]`}, lacks: []string{"weight"}, lost: []string{"which an order connects"}},
	{name: "a hard anti-colocation beside a soft one", resources: units("a", "b"),
		constraints: `<rsc_colocation rsc="a" with-rsc="b" score="-50"/><rsc_colocation rsc="b" with-rsc="a" score="-INFINITY"/>`,
		has:         []string{`apart = ["b"]`}},
	{name: "a prerequisite that avoids its dependent", resources: units("a", "b"),
		constraints: `<rsc_order first="b" then="a"/><rsc_colocation rsc="b" with-rsc="a" score="-INFINITY"/>`,
		has:         []string{"[groups]\nb = ", `after = ["b"]`}},
	{name: "orders in a circle", resources: in("group", "g", units("a", "c")) + units("b"),
		constraints: `<rsc_order first="a" then="b"/><rsc_order first="b" then="c"/>`,
		has:         []string{`after = ["g"]`}, warned: []string{"all of b waits for all of g"}, lost: []string{"already waits"}},
	{name: "a move by hand", resources: vip, constraints: `<rsc_location id="cli-ban-vip-on-n1" rsc="vip" role="Started" node="n1" score="-INFINITY"/>`,
		has: []string{`nodes = ["n2"]`}, warned: []string{"left over from a manual move or ban"}},
	{name: "infinite stickiness wins a tie", resources: vip, constraints: `<rsc_location rsc-pattern="^v" node="n2" score="INFINITY"/>`,
		rest: in("rsc_defaults", "", meta("resource-stickiness=INFINITY")), has: []string{`vip = "n2 10.0.0.100"`}},
	{name: "a node attribute", resources: vip, constraints: rule(`score="-INFINITY"`, `attribute="site" operation="ne" value="east"`),
		has: []string{`nodes = ["n1"]`}},
	{name: "an attribute that an agent sets", resources: vip, constraints: rule(`score="-INFINITY"`, `attribute="ready" operation="ne" value="1"`),
		lacks: []string{"nodes = "}, lost: []string{"the node attribute ready"}},
	{name: "a time", resources: vip, constraints: `<rsc_location rsc="vip"><rule score="-INFINITY"><date_expression operation="lt"/></rule></rsc_location>`,
		lost: []string{"depends on the time"}},
	{name: "the best connected node", resources: vip + pings, constraints: rule(`score-attribute="pingd"`, `attribute="pingd" operation="defined"`),
		has: []string{`{ check = "p-10.0.0.2", weight = 100 }`, "move_by_weight = true"}},
	{name: "all hosts must answer", resources: vip + pings, constraints: rule(`score="-INFINITY"`, `attribute="pingd" operation="lt" value="200"`),
		has: []string{`{ check = "p-2", strict = true }`, `"ping", "2", "3", "2", "10.0.0.1", "10.0.0.2",`}},
	{name: "a ping that only prefers", resources: vip + pings, constraints: rule(`score="50"`, `attribute="pingd" operation="gt" value="0"`),
		has: []string{`needs = ["p"]`}},
	{name: "a ping that is weaker than the stickiness", resources: vip + pings, constraints: rule(`score="50"`, `attribute="pingd" operation="gt" value="0"`),
		rest: in("rsc_defaults", "", meta("resource-stickiness=100")), has: []string{"weight = 50"}, warned: []string{"is too low to move"}},
	{name: "an interface", resources: vip + in("clone", "c", resource("e", "ocf:heartbeat:ethmonitor", params("interface=eth1"))),
		constraints: rule(`score="-INFINITY"`, `attribute="ethmonitor-eth1" operation="ne" value="1"`), has: []string{`interface = "eth1"`, "strict = true"}},
	{name: "a sensor in a group", resources: in("group", "g", resource("e", "ocf:heartbeat:ethmonitor", params("interface=eth1")), vip) + units("a"),
		constraints: `<rsc_location rsc="g" node="n2" score="5"/><rsc_colocation rsc="a" with-rsc="g" score="INFINITY"/>`,
		has:         []string{`"n2 10.0.0.100 a"`}, lost: []string{"no location rule uses its attribute"}},
	{name: "Heartbeat's stack", options: []string{"cluster-infrastructure=Heartbeat"}, resources: vip, warned: []string{"the plan is for Corosync"}},
	{name: "levels", options: append([]string{"stonith-action=off"}, fenced...),
		resources: vip + resource("ipmi", "stonith:external/ipmi", params("hostname=n1", "ipaddr=10.0.9.1", "interface=lanplus", "pcmk_delay_base=5")) +
			resource("pdu", "stonith:fence_apc", params("ip=10.0.9.9", "pcmk_host_map=n1:3,7;n2:4", "pcmk_reboot_timeout=90")),
		rest: `<fencing-topology><fencing-level target="n1" index="2" devices="pdu"/><fencing-level target="n1" index="1" devices="ipmi"/></fencing-topology>`,
		has: []string{`params = { ip = "10.0.9.1", lanplus = "1" }`, "ports = { n1 = \"3,7\" }\nparams = { ip = \"10.0.9.9\" }\nlevel = 2\naction = \"off\"",
			"[fencing.pdu-1]", `timeout = "1m30s"`, `requires = "fencing"`}, warned: []string{"fence delays are not converted"}},
	{name: "half a level does not fence", options: fenced,
		resources: vip + resource("a", "stonith:fence_apc", params("pcmk_host_list=n1 n2")) + resource("b", "stonith:apcmaster"),
		rest:      `<fencing-topology><fencing-level target-pattern="n." index="1" devices="a,b"/></fencing-topology>`,
		has:       []string{`agent = "manual"`}, lacks: []string{"fence_apc"}, lost: []string{"resource b (stonith:apcmaster)"}},
	{name: "SBD", options: fenced, three: true, resources: vip + resource("sbd", "stonith:external/sbd"), has: []string{"[watchdog]", `agent = "watchdog"`}},
	{name: "SBD with two votes", options: fenced, resources: vip + resource("sbd", "stonith:fence_sbd"),
		has: []string{`agent = "manual"`}, lost: []string{"only in a cluster with a third vote"}},
	{name: "a quorum device", resources: vip, corosync: "device {\nmodel: net\nnet {\nhost: 10.0.0.13\nalgorithm: ffsplit\n}\nheuristics {\nmode: on\n}\n}\n",
		has: []string{`witness = { addresses = ["10.0.0.13"], witness = true }`}, lost: []string{"heuristics"}},
	{name: "two nodes without two_node", resources: vip, corosync: "\n", has: []string{`agent = "manual"`, `requires = "fencing"`},
		warned: []string{"only after haven node confirm-fenced"}},
	{name: "quorum is ignored", options: []string{"no-quorum-policy=ignore"}, resources: vip, corosync: "\n",
		has: []string{`boot_alone = "takeover"`}, lacks: []string{"two_node"}},
}

func TestExamples(t *testing.T) {
	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			cib, corosync := e.files(t)
			made := convert(t, cib, corosync, registry)
			text := strings.ReplaceAll(haventoml.Format(&made.Cluster), "\n  ", " ") // a long list has a line for each item
			expect := func(text string, parts []string, wanted bool) {
				for _, part := range parts {
					if strings.Contains(text, part) != wanted {
						t.Errorf("has %q: %t\n%s", part, !wanted, text)
					}
				}
			}
			expect(text, e.has, true)
			expect(text, e.lacks, false)
			expect(made.Warnings.Error(), e.warned, true)
			expect(strings.Join(made.Unsupported, "\n"), e.lost, true)
			if got := made.Errors.Error(); !strings.Contains(got, e.refused) || (got == "") != (e.refused == "") {
				t.Errorf("errors: %q, want %q", got, e.refused)
			}
			if len(made.Unsupported) != len(e.lost) {
				t.Errorf("left out: %q", made.Unsupported)
			}
		})
	}
}

// An attribute or an element that the converter does not know is reported with its line, wherever it stands.
func TestNothingIsDroppedInSilence(t *testing.T) {
	corosync := read(t, "two.conf")
	lines := strings.Split(string(read(t, "nfs.xml").Text), "\n")
	for i, line := range lines {
		kind, _, _ := strings.Cut(strings.Trim(line, " <>"), " ")
		// Pairs have a fixed form. The rest is Pacemaker's state, or concerns what Haven does not run.
		if strings.Contains(" !-- cib status/ nvpair ", " "+kind+" ") || kind == "" || kind[0] == '/' ||
			strings.Contains(line, `"ipmi`) || strings.Contains(line, "Unpromoted") {
			continue
		}
		changes := []string{strings.Replace(line, "<"+kind, "<"+kind+` novel="1"`, 1)}
		if !strings.HasSuffix(line, "/>") {
			changes = append(changes, line+`<novel size="1"/>`)
		}
		for _, changed := range changes {
			text := strings.Join(slices.Replace(slices.Clone(lines), i, i+1, changed), "\n")
			made, err := Convert(File{"cib.xml", []byte(text)}, &corosync, registry)
			if err != nil {
				t.Fatal(err)
			}
			if len(made.Unsupported) != 1 || !strings.HasPrefix(made.Unsupported[0], fmt.Sprintf("cib.xml:%d: novel", i+1)) {
				t.Errorf("%s: %q", changed, made.Unsupported)
			}
		}
	}
}

func TestUnknownParameter(t *testing.T) {
	machine.Need(t, "/usr/lib/ocf/resource.d/heartbeat/IPaddr2")
	cib, corosync := example{resources: resource("vip", "ocf:heartbeat:IPaddr2", params("ip=10.0.0.100", "netmask=24"))}.files(t)
	made := convert(t, cib, corosync, standard.New(standard.Options{Programs: resources.Programs{Purpose: "meta-data"}}))
	if len(made.Unsupported) != 1 || !strings.Contains(made.Unsupported[0], "parameter netmask of vip") ||
		made.Cluster.Groups[0].Resources[0].Agent != "IPaddr2" {
		t.Errorf("left out: %q\n%s", made.Unsupported, haventoml.Format(&made.Cluster))
	}
}

func TestNodeWithoutPacemaker(t *testing.T) {
	corosync := read(t, "three.conf")
	made, err := Convert(read(t, "web.xml"), &corosync, standard.New(standard.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	if lost := strings.Join(made.Unsupported, "\n"); !strings.Contains(lost, "three.conf:25: this node of corosync.conf is not in the CIB") {
		t.Errorf("left out: %s", lost)
	}
}

// crm_verify 2.1 accepts each of these files.
func TestDamagedCIB(t *testing.T) {
	whole := string(read(t, "web.xml").Text)
	for _, text := range []string{`<?xml version="1.0" encoding="ISO-8859-1"?><!-- ` + "\xe4 -->" + whole,
		whole + "x <", strings.Replace(whole, "</cib>", "", 1)} {
		convert(t, File{"cib.xml", []byte(text)}, read(t, "two.conf"), registry)
	}
}

func TestMistakes(t *testing.T) {
	for _, c := range [][3]string{
		{"primitive vip IPaddr2 \\\n params ip=10.0.0.100", "", "cibadmin --query"},
		{"Cluster Name: office\nCorosync Nodes:", "", "cibadmin --query"},
		{"<resources/>", "", "no <configuration>"},
		{"<cib>\n<configuration>\n</cib>", "", "cib.xml:3:"},
		{"<cib><configuration/></cib>", "", "no nodes"},
		{"<cib><configuration/></cib>", "totem {\n", "corosync.conf:1: section totem is not closed"},
		{"<cib><configuration/></cib>", "\n}\n", "corosync.conf:2:"},
	} {
		if _, err := Convert(File{"cib.xml", []byte(c[0])}, &File{"corosync.conf", []byte(c[1])}, registry); !strings.Contains(fmt.Sprint(err), c[2]) {
			t.Errorf("%q, %q: %v", c[0], c[1], err)
		}
	}
}

// fuzzed checks that any input gives mistakes or a result that can be printed.
func fuzzed(t *testing.T, cib, corosync File) {
	made, err := Convert(cib, &corosync, registry)
	if _, mistakes := errors.AsType[problem.List](err); err != nil && !mistakes {
		t.Fatal(err)
	} else if err == nil {
		_ = haventoml.Format(&made.Cluster) + made.Plan.String()
	}
}

func FuzzCIB(f *testing.F) {
	for _, e := range examples {
		cib, _ := e.files(f)
		f.Add(cib.Text)
	}
	corosync := read(f, "two.conf")
	f.Fuzz(func(t *testing.T, text []byte) { fuzzed(t, File{"cib.xml", text}, corosync) })
}

func FuzzCorosync(f *testing.F) {
	for _, e := range examples {
		_, corosync := e.files(f)
		f.Add(corosync.Text)
	}
	cib, _ := example{resources: vip}.files(f)
	f.Fuzz(func(t *testing.T, text []byte) { fuzzed(t, cib, File{"corosync.conf", text}) })
}

// Names go into commands that root pastes into a shell.
func TestHostileNames(t *testing.T) {
	for old, hostile := range map[string]string{`uname="n2"`: `uname="n2;reboot"`, `id="vip"`: `id="vip&#10;      reboot"`} {
		cib, corosync := example{resources: vip}.files(t)
		cib.Text = []byte(strings.Replace(string(cib.Text), old, hostile, 1))
		if _, err := Convert(cib, &corosync, registry); err == nil || strings.Contains(err.Error(), "\n      reboot") {
			t.Errorf("%s: %v", hostile, err)
		}
	}
}
