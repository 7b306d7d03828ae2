package pacemaker

import (
	"fmt"
	"strings"
	"testing"

	"haven/config/haventoml"
	"haven/test/support/capped"
	"haven/test/support/saved"
)

// outcome returns all that a conversion prints, except for its plan.
func outcome(cib, corosync File) string {
	made, err := Convert(cib, &corosync, registry)
	if err != nil {
		return "error: " + err.Error()
	}
	made.RedactPasswords()
	if len(made.Errors) > 0 {
		return "error: " + made.Errors.Error()
	}
	return haventoml.Format(&made.Cluster) + made.Warnings.Error() + strings.Join(made.Unsupported, "\n")
}

func TestSavedForms(t *testing.T) {
	cib, corosync := read(t, "web.xml"), read(t, "two.conf")
	want := outcome(cib, corosync)
	check := func(name string, cib, corosync File) {
		if got := outcome(cib, corosync); got != want || strings.HasPrefix(got, "error") {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
	saved.Format{Comment: "<!-- “Büro” – 秒 -->", Spaces: " \t"}.Each(string(cib.Text), func(name string, content []byte) {
		check(name, File{cib.Name, content}, corosync)
	})
	saved.Format{Comment: "# “Büro” – 秒", Spaces: " \t\u00a0\u3000"}.Each(string(corosync.Text), func(name string, content []byte) {
		check(name, cib, File{corosync.Name, content})
	})
	described := strings.Replace(string(cib.Text), "<primitive ", "<primitive description=\"B\xfcro\" ", 1)
	check("ISO 8859-1", File{cib.Name, []byte(`<?xml version="1.0" encoding="ISO-8859-1"?>` + described)}, corosync)
}

func TestNothingIsMisreadInSilence(t *testing.T) {
	location := func(attrs string) example {
		return example{resources: vip, constraints: `<rsc_location id="l" ` + attrs + `/>`}
	}
	rule := func(attrs, expression string) example {
		return example{resources: vip, constraints: `<rsc_location rsc="vip"><rule ` + attrs + `><expression ` + expression + `/></rule></rsc_location>`}
	}
	address := func(pairs ...string) example {
		return example{resources: resource("vip", "ocf:heartbeat:IPaddr2", params(pairs...))}
	}
	operation := func(name string) example {
		return example{resources: resource("web", "systemd:web", `<operations><op id="o" name="`+name+`" timeout="7m"/></operations>`)}
	}
	device := func(pairs ...string) example {
		return example{options: fenced, resources: vip + resource("pdu", "stonith:fence_apc", params(pairs...))}
	}
	for _, c := range []struct {
		example
		want string
	}{
		{location(`rsc="vip" node="N1" score="-INFINITY"`), `nodes = ["n2"]`},
		{location(`rsc="vip" node="N2" score="100"`), `"n2 10.0.0.100"`},
		{location(`rsc="vip" node="n7" score="-INFINITY"`), "refers to n7, which is not a node"},
		{location(`rsc-pattern="^db" node="n1" score="1"`), "its pattern matches no resource"},
		{location(`rsc="vip" node="n1" score="-INFINTY"`), `error: cib.xml:5: score of rsc_location l is "-INFINTY", which is not a number`},
		{location(`rsc="vip" node="n1" score="–INFINITY"`), "line 5 has the typographic dash"},
		{rule(`score="-INFINITY"`, `attribute="#uname" operation="EQ" value="N1"`), `nodes = ["n2"]`},
		{rule(`score="1"`, `attribute="#uname" operation="eq" value="n7"`), "compares with n7, which is not a node"},
		{rule(`score="1"`, `attribute="#uname" operation="is" value="n1"`), `"is", which is not one of defined`},
		{rule(`score-attribute="site"`, `attribute="#uname" operation="defined"`), "site, which is not a score on n1"},
		{address("ip=10.0.0.1000"), `error: cib.xml:4: resource vip: address "10.0.0.1000"`},
		{address("ip=10.0.0.100", "cidr_netmask=42", "unique_clone_address=true"),
			`error: cib.xml:4: resource vip: address "10.0.0.100": parameter cidr_netmask`},
		{address("ip=10.0.0.100", "unique_clone_address=true"), `agent = "ocf:heartbeat:IPaddr2"`},
		{operation("Start"), `start = { timeout = "7m" }`},
		{operation("strat"), `the unknown operation "strat" of web`},
		{device("pcmk_host_list=n1 n22"), "names the host n22, which is not a node"},
		{device("pcmk_reboot_timeout=long"), `its timeout "long" is not a duration`},
		{device("pcmk_reboot_action=of"), `its action "of" is neither reboot nor off`},
		{example{resources: resource("a", "systemd:a", ops("5minutes", "1 minute"))}, `start = { timeout = "5m" }`},
		{example{resources: resource("a", "systemd:a", meta("resource-stickiness=high"))}, `resource-stickiness is "high", which is not a number`},
		{example{resources: resource("a", "systemd:a", meta("target-role=Stoped"))}, `target-role is "Stoped", which is not one of`},
		{example{resources: vip, options: []string{"stonith-enabled=flase"}}, `stonith-enabled is "flase", which is not true or false`},
		{example{resources: vip, rest: `<tags><tag id="t"><obj_ref id="gone"/></tag></tags>`}, "refers to gone"},
		{example{resources: vip, corosync: "two_node: 1 # a pair\n"}, "put the comment on a line of its own"},
	} {
		if got := outcome(c.files(t)); !strings.Contains(got, c.want) {
			t.Errorf("no %q in:\n%s", c.want, got)
		}
	}

	cib, _ := example{resources: vip}.files(t)
	for token, want := range map[string]string{
		"token: 5000 # ms":             `error: corosync.conf:2: token is "5000 # ms", which is not a number of milliseconds`,
		"# a comment\rtoken: 5000":     "corosync.conf:2: the line has a carriage return without a line feed",
		"# a comment\u2028token: 5000": "corosync.conf:2: the line has a Unicode line separator",
		"token: 1000\ntoken: 5000":     `deadtime = "5s"`,
		"token：5000":                   "line 2 has the full-width character",
	} {
		if got := outcome(cib, File{"corosync.conf", []byte("totem {\n" + token + "\n}\n")}); !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
}

func TestLimits(t *testing.T) {
	numbered := func(count int, format string) string {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, format, i)
		}
		return text.String()
	}
	const unit = `<primitive id="u%d" class="systemd" type="u"/>`
	for name, c := range map[string]struct {
		example
		want string
	}{
		"size":      {example{rest: strings.Repeat(" ", maxConfiguration)}, "do not contain a complete <configuration>"},
		"depth":     {example{rest: strings.Repeat("<a>", 100_000)}, "nested more than 40 deep"},
		"elements":  {example{rest: strings.Repeat("<a/>", 2*maxElements)}, "more than 250000 elements"},
		"relations": {example{resources: in("group", "g", numbered(2000, unit))}, "more than 1000000 pairs"},
		"messages":  {example{resources: vip, rest: numbered(20_000, `<a%d b="1"/>`)}, "more than 200 such messages"},
		"a cycle":   {example{resources: vip + `<group id="g"><group id-ref="g"/></group>`}, "id-ref=g of group"},

		"size of corosync.conf":  {example{corosync: strings.Repeat("#", 1<<20)}, "larger than 1048576 bytes"},
		"depth of corosync.conf": {example{corosync: strings.Repeat("a {\n", 100_000)}, "nested more than 40 deep"},
	} {
		t.Run(name, func(t *testing.T) {
			cib, corosync := c.files(t)
			capped.Run(t, func() {
				if got := outcome(cib, corosync); !strings.Contains(got, c.want) || len(got) > 100_000 {
					t.Errorf("%d bytes: %.500s", len(got), got)
				}
			})
		})
	}
	capped.Run(t, func() {
		cib := "<configuration><nodes>" + numbered(50_000, `<node uname="n%d"/>`) + "</nodes></configuration>"
		if got := outcome(File{"cib.xml", []byte(cib)}, File{}); !strings.Contains(got, "more than 1000 nodes") {
			t.Errorf("nodes: %.500s", got)
		}
	})
}
