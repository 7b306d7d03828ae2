package control

import (
	"testing"

	"haven/test/repository/pinned"
)

// The API. A haven speaks it to the daemon of the previous version too, until that is renewed.
func TestPinned(t *testing.T) {
	pinned.JSON(t, map[string]any{
		"status": Report{}, "history": Record{}, "error": Error{}, "director": DirectorReport{}, "diagnosis": Diagnosis{},
		"configuration": Configuration{}, "apply": ApplyRequest{}, "applied": Applied{}, "invitation": Invitation{}, "rotated": Rotated{},
		"agents": AgentSummary{}, "agent": AgentInfo{}, "agent-call": AgentCall{}, "agent-run": AgentRun{},
		"alert-test": AlertTest{}, "alert-tested": AlertTested{},
		"reloaded": Reloaded{}, "rotate-line": RotateEvent{}, "database-request": DatabaseRequest{}, "database-answer": DatabaseAnswer{},
		"files-request": FilesRequest{}, "files-copy": FilesCopy{}, "rehearsal-request": RehearsalRequest{}, "rehearsal": Rehearsal{},
		"volume-request": VolumeRequest{}, "instance-request": InstanceRequest{}, "instance-result": InstanceResult{},
	})
}
