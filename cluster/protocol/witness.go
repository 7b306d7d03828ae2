package protocol

import (
	"strings"

	"haven/cluster/api"
)

// OfWitness returns what a witness may say in an answer: nothing about groups, fencing or lineages.
func (a *Answer) OfWitness() *Answer {
	file := api.FileStatus{State: api.FileState(PlainWord(string(a.File.State))), Path: PlainWord(a.File.Path),
		Reason: plainText(a.File.Reason), Refused: plainText(a.File.Refused), ByHand: a.File.ByHand}
	return &Answer{
		Term: a.Term, Beat: a.Beat, Deaf: a.Deaf, Sent: a.Sent, Applied: a.Applied, View: a.View, AppliedInMemory: a.AppliedInMemory, Busy: a.Busy,
		Kept: Kept{a.Kept.Briefed, a.Kept.Snapshot, PlainWord(a.Kept.Key)}, Report: Report{Version: a.Version},
		Condition: Condition{Probed: a.Probed, Leaving: a.Leaving, Timing: a.Timing, File: file, NoAddress: plainText(a.NoAddress),
			Key:  api.KeyStatus{Changing: a.Key.Changing, File: api.KeyFileState(PlainWord(string(a.Key.File)))},
			Disk: DiskState{Fault: plainText(a.Disk.Fault), Low: plainText(a.Disk.Low)}},
	}
}

// plainText cuts a witness's text short, and replaces whatever a terminal or a shell would act on.
func plainText(text string) string {
	return strings.Map(func(c rune) rune {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune(" .,:/_-+=%@", c) {
			return c
		}
		return '_'
	}, text[:min(len(text), 300)])
}

// PlainWord is plainText for a name or a path.
func PlainWord(text string) string { return strings.ReplaceAll(plainText(text), " ", "_") }
