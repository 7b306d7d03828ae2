package doctor

import (
	"encoding/json"
	"testing"

	"haven/control"
)

func TestBlockedPortIsThePart(t *testing.T) {
	key := groupFact(factPorts, "web")
	with := func(value string) control.Diagnosis {
		text, _ := json.Marshal([]portState{{Name: "443/tcp", Value: value}})
		return control.Diagnosis{Facts: map[string]string{key: string(text)}}
	}
	c, _ := comparisonOf(key)
	if p, _ := c.run(key, with(portClosed), with(portOpen)); p.Part != "443/tcp" {
		t.Errorf("the part is %q", p.Part)
	}
}
