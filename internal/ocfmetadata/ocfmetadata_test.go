package ocfmetadata

import (
	"reflect"
	"testing"
	"time"
)

func TestBothDialects(t *testing.T) {
	got, err := Parse([]byte(`<resource-agent name="a"><parameters>
<parameter name="old"><deprecated><replaced-with name="mode"/></deprecated></parameter>
<parameter name="older" deprecated="1"/>
<parameter name="mode" required="1" obsoletes="older"><content type="select" default="x"><option value="x"/><option value="y"/></content></parameter>
</parameters><actions>
<action name="monitor" timeout="20" interval="1m" depth="10"/>
<action name="on" on_target="1" automatic="yes"/>
</actions></resource-agent>`))
	want := Document{
		Name: "a",
		Params: []Param{
			{Name: "old", Deprecated: true, ReplacedBy: []string{"mode"}},
			{Name: "older", Deprecated: true},
			{Name: "mode", Required: true, Obsoletes: "older", Type: "select", Default: "x", Choices: []string{"x", "y"}},
		},
		Actions: []Action{
			{Name: "monitor", Timeout: 20 * time.Second, Interval: time.Minute, Depth: 10},
			{Name: "on", OnTarget: true, Automatic: true},
		},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

func TestDeclaredEncoding(t *testing.T) {
	const action = `<actions><action name="start"/></actions>`
	latin := "<?xml version='1.0' encoding='iso-8859-1'?><resource-agent><shortdesc>gr\xfc\xdfe</shortdesc>" + action + "</resource-agent>"
	if m, err := Parse([]byte(latin)); err != nil || m.Summary != "grüße" {
		t.Errorf("ISO 8859-1: %+v, %v", m, err)
	}
}

func TestHint(t *testing.T) {
	for s, want := range map[string]time.Duration{
		"20": 20 * time.Second, "20s": 20 * time.Second, " 20 s ": 20 * time.Second,
		"2m": 2 * time.Minute, "2min": 2 * time.Minute, "100ms": 100 * time.Millisecond,
		"1.5": 1500 * time.Millisecond, "1h": time.Hour, "1d": 24 * time.Hour,
		"": 0, "0": 0, "-5": 0, "soon": 0, "10 parsecs": 0, "2d": 0, "1e300": 0, "NaN": 0, "Inf": 0, "0x10": 0, "s": 0,
	} {
		if got := parseHint(s); got != want {
			t.Errorf("%q: %v, want %v", s, got, want)
		}
	}
}
