package fencing

import (
	"reflect"
	"strings"
	"testing"

	"haven/internal/ocfmetadata"
)

func TestParseMetadata(t *testing.T) {
	m, err := parseMetadata([]byte("warning: something\n" + plainMetadata))
	if err != nil {
		t.Fatal(err)
	}
	want := &agentMetadata{
		Name: "fence_a",
		Params: []ocfmetadata.Param{
			{Name: "action", Required: true, Default: "reboot", Type: "string"},
			{Name: "ip", Required: true, Obsoletes: "ipaddr", Type: "string"},
			{Name: "ipaddr", Required: true, Deprecated: true, Type: "string"},
			{Name: "password", Type: "string"},
			{Name: "identity_file", Type: "string"},
			{Name: "plug", Required: true, Obsoletes: "port", Type: "string"},
			{Name: "port", Required: true, Deprecated: true, Type: "string"},
		},
		Actions: []ocfmetadata.Action{{Name: "on"}, {Name: "off"}, {Name: "status"}, {Name: "monitor"}},
	}
	if !reflect.DeepEqual(m, want) {
		t.Errorf("got %+v, want %+v", m, want)
	}
	if p, ok := m.param("identity-file"); !ok || p.Name != "identity_file" {
		t.Errorf("got %+v, %v", p, ok)
	}
	for _, text := range []string{
		"", "no XML", "<resource-agent>", "<other/>", "<resource-agent/>", `<resource-agent><actions><action/></actions></resource-agent>`,
		`<!DOCTYPE x [<!ENTITY a "b">]><resource-agent name="&a;"><actions><action name="off"/></actions></resource-agent>`,
	} {
		if m, err := parseMetadata([]byte(text)); err == nil {
			t.Errorf("%q: got %+v", text, m)
		}
	}
}

// A fence agent has the limits and the format of a resource agent.
func TestMetadataIsOCF(t *testing.T) {
	withParams := func(params string) []byte {
		return []byte(`<resource-agent><parameters>` + params + `</parameters><actions><action name="off"/></actions></resource-agent>`)
	}
	for want, params := range map[string]string{
		"1001 parameters":        strings.Repeat(`<parameter name="x"/>`, 1001),
		"bytes exceed the limit": strings.Repeat(" ", 256<<10),
	} {
		if _, err := parseMetadata(withParams(params)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	m, err := parseMetadata(withParams(`<parameter/><parameter name="ipaddr"><deprecated/></parameter>`))
	if err != nil || len(m.Params) != 1 || !m.Params[0].Deprecated {
		t.Errorf("got %+v, %v; want one deprecated parameter", m, err)
	}
}

func FuzzParseMetadata(f *testing.F) {
	f.Add([]byte(plainMetadata))
	f.Add([]byte(`<resource-agent><actions><action name="on" on_target="1" automatic="1"/></actions></resource-agent>`))
	f.Add([]byte("x<"))
	f.Fuzz(func(t *testing.T, text []byte) {
		m, err := parseMetadata(text)
		if err != nil {
			return
		}
		if len(m.Actions) == 0 {
			t.Error("metadata without an action")
		}
		for _, a := range m.Actions {
			if !m.hasAction(a.Name) {
				t.Errorf("cannot do its action %q", a.Name)
			}
		}
		for _, p := range m.Params {
			if _, ok := m.param(p.Name); !ok || p.Name == "" {
				t.Errorf("parameter %q is not found", p.Name)
			}
		}
	})
}
