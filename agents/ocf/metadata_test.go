package ocf

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"haven/agents"
	"haven/internal/ocfmetadata"
)

const dummy = `<?xml version="1.0"?>
<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="dummy" version="0.9">
<version>1.0</version>
<longdesc lang="en">A long
description.</longdesc>
<shortdesc lang="en">Example of
  an agent</shortdesc>
<shortdesc lang="de">Ein Beispiel</shortdesc>
<parameters>
<parameter name="state" unique-group="state">
<shortdesc lang="en">State file</shortdesc><content type="string" default="/run/x"/>
</parameter>
<parameter name="config" required="1"><shortdesc lang="en">Configuration</shortdesc><content type="string"/></parameter>
<parameter name="configfile" required="0"><deprecated><replaced-with name="config"/></deprecated><content type="string"/></parameter>
<parameter name="fake-size"><content type="integer" default="3"/></parameter>
</parameters>
<actions>
<action name="start" timeout="20"/>
<action name="stop" timeout="2min"/>
<action name="monitor" depth="10" timeout="300s" interval="1s"/>
<action name="monitor" depth="0" timeout="45s" interval="15s" role="Promoted"/>
<action name="monitor" depth="0" timeout="30s" interval="10s"/>
<action name="meta-data" timeout="5s"/>
</actions>
</resource-agent>
`

func TestParseMetadata(t *testing.T) {
	m, err := parseMetadata([]byte("warning: something\n" + dummy))
	if err != nil {
		t.Fatal(err)
	}
	want := &Metadata{
		Name: "dummy", Summary: "Example of an agent",
		Params: []ocfmetadata.Param{
			{Name: "state", Summary: "State file", Default: "/run/x", Type: "string"},
			{Name: "config", Summary: "Configuration", Required: true, Type: "string"},
			{Name: "configfile", Deprecated: true, ReplacedBy: []string{"config"}, Type: "string"},
			{Name: "fake-size", Default: "3", Type: "integer"},
		},
		Actions: []ocfmetadata.Action{
			{Name: "start", Timeout: 20 * time.Second},
			{Name: "stop", Timeout: 2 * time.Minute},
			{Name: "monitor", Timeout: 5 * time.Minute, Interval: time.Second, Depth: 10},
			{Name: "monitor", Timeout: 45 * time.Second, Interval: 15 * time.Second},
			{Name: "monitor", Timeout: 30 * time.Second, Interval: 10 * time.Second},
			{Name: "meta-data", Timeout: 5 * time.Second},
		},
	}
	if !reflect.DeepEqual(m, want) {
		t.Errorf("got %+v, want %+v", m, want)
	}
	if h, want := m.hints(), (agents.Timing{Start: 20 * time.Second, Stop: 2 * time.Minute, Monitor: 45 * time.Second, Interval: 15 * time.Second}); h != want {
		t.Errorf("hints %+v, want %+v", h, want)
	}
}

func TestParseMetadataRefuses(t *testing.T) {
	action := `<actions><action name="start"/></actions>`
	for _, text := range []string{
		"", "no XML", "<resource-agent>", "<other/>", "<resource-agent/>", `<resource-agent><actions><action/></actions></resource-agent>`,
		`<!DOCTYPE x [<!ENTITY a "b">]><resource-agent name="&a;">` + action + `</resource-agent>`,
		`<resource-agent><parameters><parameter name="a=b"/></parameters>` + action + `</resource-agent>`,
		`<resource-agent><parameters><parameter/></parameters>` + action + `</resource-agent>`,
		`<resource-agent><parameters><parameter name="` + strings.Repeat("x", maxName+1) + `"/></parameters>` + action + `</resource-agent>`,
		strings.Repeat("<resource-agent>", 20000),
	} {
		if m, err := parseMetadata([]byte(text)); err == nil {
			t.Errorf("%.60q: got %+v", text, m)
		}
	}
}

func FuzzParseMetadata(f *testing.F) {
	f.Add([]byte(dummy))
	f.Add([]byte(`<resource-agent><actions><action name="monitor" timeout="1d" interval="1e9h" depth="-1"/></actions></resource-agent>`))
	f.Add([]byte("x<"))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseMetadata(text)
		if err != nil {
			return
		}
		if len(m.Actions) == 0 {
			t.Error("meta-data without an action")
		}
		for _, p := range m.Params {
			if !validParam(p.Name) {
				t.Errorf("parameter %q", p.Name)
			}
		}
		const longest = ocfmetadata.MaxHint
		if timing := withHints(m.hints()); timing.Start < agents.ScriptTiming.Start ||
			timing.Start > longest || timing.Stop < agents.ScriptTiming.Stop || timing.Stop > longest ||
			timing.Monitor < agents.ScriptTiming.Monitor || timing.Monitor > longest || timing.Interval < time.Second || timing.Interval > longest {
			t.Errorf("timing %+v", timing)
		}
		if strings.ContainsAny(m.Summary, "\r\n") {
			t.Errorf("summary %q", m.Summary)
		}
	})
}
