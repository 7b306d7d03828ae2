package local

import "haven/cluster/internal/lifecycle"

// checkPhase says whether the check of an instance fails, and how far the restart for that has come.
type checkPhase int

const (
	checkAwaited    checkPhase = iota // The check has no result yet.
	checkPassing                      // It passes.
	checkExamining                    // It has begun to fail. The report waits for the state of the unit, which may show planned work.
	checkFailing                      // It fails, and the unit must not be restarted at present.
	checkRestartDue                   // It fails, and the last examination has allowed a restart.
	checkRestarted                    // It fails, and the unit has had its one restart.
)

// checkEvent is a result of the check of an instance, or what an examination of the unit has led to.
type checkEvent int

const (
	checkPassed    checkEvent = iota // The check passes.
	checkFailed                      // The check fails.
	restartRefused                   // A restart would not help, or might harm the clients.
	restartAllowed                   // Nothing speaks against a restart.
)

// checkTransitions leads to a restart only if two examinations in a row allow it. At the first, a grant may be on its way
// from a coordinator that does not know of the failure yet.
var checkTransitions = lifecycle.Table[checkPhase, checkEvent]{
	{From: []checkPhase{checkAwaited, checkExamining, checkFailing, checkRestartDue, checkRestarted}, On: checkPassed, To: checkPassing},
	{From: []checkPhase{checkAwaited, checkPassing}, On: checkFailed, To: checkExamining},
	{From: []checkPhase{checkExamining, checkRestartDue}, On: restartRefused, To: checkFailing},
	{From: []checkPhase{checkExamining, checkFailing}, On: restartAllowed, To: checkRestartDue},
	{From: []checkPhase{checkRestartDue}, On: restartAllowed, To: checkRestarted},

	{From: []checkPhase{checkPassing}, On: checkPassed, Ignore: true},
	{From: []checkPhase{checkExamining, checkFailing, checkRestartDue, checkRestarted}, On: checkFailed, Ignore: true},
	{From: []checkPhase{checkFailing, checkRestarted}, On: restartRefused, Ignore: true},
	{From: []checkPhase{checkRestarted}, On: restartAllowed, Ignore: true},
}

func (x *instance) onCheck(event checkEvent) {
	x.check = checkTransitions.Next(x.check, event, x.local.Options.OnDefect)
}

// isFailing reports whether the check of the instance fails.
func (x *instance) isFailing() bool { return x.check != checkAwaited && x.check != checkPassing }
