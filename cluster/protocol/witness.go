package protocol

import (
	"strings"

	"haven/cluster/api"
)

// SanitizeWitness returns what a witness may say in an answer: nothing about groups, fencing or lineages.
func (a *Answer) SanitizeWitness() *Answer {
	file := api.FileStatus{State: api.FileState(SanitizeWord(string(a.File.State))), Path: SanitizeWord(a.File.Path),
		Reason: sanitizeText(a.File.Reason), Refused: sanitizeText(a.File.Refused), ByHand: a.File.ByHand}
	return &Answer{
		Term: a.Term, Heartbeat: a.Heartbeat, Deaf: a.Deaf, Sent: a.Sent, Applied: a.Applied, View: a.View, AppliedInMemory: a.AppliedInMemory, Busy: a.Busy,
		WitnessProgress: WitnessProgress{a.WitnessProgress.StateIndex, a.WitnessProgress.Snapshot, SanitizeWord(a.WitnessProgress.Key)}, Report: Report{Version: a.Version},
		Condition: Condition{Probed: a.Probed, Leaving: a.Leaving, Timing: a.Timing, File: file, NoAddress: sanitizeText(a.NoAddress),
			Key:  api.KeyStatus{Changing: a.Key.Changing, File: api.KeyFileState(SanitizeWord(string(a.Key.File)))},
			Disk: DiskState{Fault: sanitizeText(a.Disk.Fault), Low: sanitizeText(a.Disk.Low)}},
	}
}

// sanitizeText cuts a witness's text short, and replaces whatever a terminal or a shell would act on.
func sanitizeText(text string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(" .,:/_-+=%@", c) {
			return c
		}
		return '_'
	}, text[:min(len(text), 300)])
}

// SanitizeWord is sanitizeText for a name or a path.
func SanitizeWord(text string) string { return strings.ReplaceAll(sanitizeText(text), " ", "_") }
