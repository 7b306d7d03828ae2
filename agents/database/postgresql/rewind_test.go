package postgresql

import (
	"testing"

	"haven/agents/database"
	"haven/test/support/machine"
)

func TestAServerRemembersThatItHasCommittedAlone(t *testing.T) {
	machine.Slow(t)
	n1, _ := pair(t, true, func(*node) {})
	expect := func(when string, want bool) {
		t.Helper()
		got, err := n1.Server.(database.CommitAuditor).MayHaveCommittedAlone(t.Context())
		if got != want || err != nil {
			t.Errorf("%s: got %v, %v", when, got, err)
		}
	}
	expect("with a synchronous replica", false)
	n1.SetWaitFor()
	expect("without a replica", true)
	n1.Do("Kill", n1.Service.Kill)
	n1.EnsureRunning(true)
	n1.Position(true)
	expect("after a restart as a standby", true)
}
