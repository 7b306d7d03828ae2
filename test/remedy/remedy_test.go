package remedy

import (
	"fmt"
	"testing"
)

func TestCommands(t *testing.T) {
	for fix, want := range map[string]string{
		"fix the cause, then: haven resource cleanup g1/app":                                "[{n1 haven resource cleanup g1/app}]",
		"to bring it back, run on it: systemctl start havend":                               "[{n2 systemctl start havend}]",
		"then run systemctl start havend on it, which helps; on this node: haven link":      "[{n2 systemctl start havend}]",
		"bring n3 back: n3 is up (on n3: systemctl start havend; journalctl -u havend)":     "[{n3 systemctl start havend}]",
		"run systemctl start havend there. Only if it is off: haven node confirm-fenced n2": "[{n2 systemctl start havend}]",
		"on n3: systemctl start havend\nor: haven node online n2":                           "[{n3 systemctl start havend} {n1 haven node online n2}]",
		"power on n2\nif only havend was stopped, on n2: systemctl start havend":            "[{n2 systemctl start havend}]",
		"haven configure diff": "[]",
	} {
		if got := fmt.Sprint(Commands("n1", "node n2 is offline", fix)); got != want {
			t.Errorf("%q: got %s, want %s", fix, got, want)
		}
	}
}
