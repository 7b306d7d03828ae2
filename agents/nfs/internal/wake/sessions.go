package wake

import (
	"encoding/binary"
	"slices"

	"golang.org/x/net/bpf"

	"haven/internal/tcp"
)

// nfsd does not show the IDs of its sessions, but each request of a client begins with one (RFC 8881, 18.46).

const (
	sessionIDSize = 16
	// sequenceSize is the end of what sessionFilter keeps: the minor version, the number of operations, the operation
	// SEQUENCE, and its session ID.
	sequenceSize = 4 + 4 + 4 + sessionIDSize
	// firstRequests is how many requests on the first slot of a new session are captured.
	firstRequests = 16
)

// sessionFilter keeps the first requests of each session, and the renewals of an idle client, which have no other
// operation than SEQUENCE. So the daemon sees nothing of a busy client's work.
func sessionFilter() []bpf.Instruction {
	const (
		nfsProgram, nfsVersion, compound = 100003, 4, 1
		operationSequence                = 53
	)
	word := func(offset uint32) bpf.Instruction { return bpf.LoadIndirect{Off: offset, Size: 4} }
	// skipOpaque moves X behind the bytes whose length is at the offset.
	skipOpaque := func(offset uint32) []bpf.Instruction {
		return []bpf.Instruction{
			word(offset),
			bpf.ALUOpConstant{Op: bpf.ALUOpAdd, Val: offset + 4 + 3},
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: ^uint32(3)},
			bpf.ALUOpX{Op: bpf.ALUOpAdd},
			bpf.TAX{},
		}
	}
	keep := []bpf.Instruction{bpf.TXA{}, bpf.ALUOpConstant{Op: bpf.ALUOpAdd, Val: sequenceSize}, bpf.RetA{}}
	return slices.Concat(
		tcp.Require(word(16), nfsProgram),
		tcp.Require(word(20), nfsVersion),
		tcp.Require(word(24), compound),
		skipOpaque(32), // the credential
		skipOpaque(4),  // the verifier
		skipOpaque(0),  // the tag
		tcp.Require(word(8), operationSequence),
		[]bpf.Instruction{word(4), bpf.JumpIf{Cond: bpf.JumpEqual, Val: 1, SkipFalse: uint8(len(keep))}},
		keep,
		tcp.Require(word(sequenceSize+4), 0), // the slot
		[]bpf.Instruction{word(sequenceSize), bpf.JumpIf{Cond: bpf.JumpLessOrEqual, Val: firstRequests, SkipFalse: uint8(len(keep))}},
		keep,
		[]bpf.Instruction{bpf.RetConstant{Val: 0}},
	)
}

// sessionOf returns the session of a request that sessionFilter has kept.
func sessionOf(request []byte) (_ Session, ok bool) {
	if len(request) < sequenceSize {
		return Session{}, false
	}
	sequence := request[len(request)-sequenceSize:]
	return Session{Minor: binary.BigEndian.Uint32(sequence), ID: slices.Clone(sequence[sequenceSize-sessionIDSize:])}, true
}
