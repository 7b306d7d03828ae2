package main

import (
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Offsets in struct seccomp_data; see seccomp(2).
const (
	syscallOffset = 0
	flagsOffset   = 16 // the low half of the first argument, on a little-endian machine
)

const namespaceFlags = unix.CLONE_NEWUSER | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWPID |
	unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWCGROUP

// deniedSyscalls fail whatever their arguments are.
var deniedSyscalls = []uint32{
	unix.SYS_MOUNT, unix.SYS_UMOUNT2, unix.SYS_MOVE_MOUNT, unix.SYS_PIVOT_ROOT, unix.SYS_SETNS, unix.SYS_SETHOSTNAME,
}

// seccompFilter returns a filter that refuses mounts and new namespaces.
func seccompFilter(allowUserNamespaces bool) []bpf.Instruction {
	allow := bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW}
	deny := bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)}
	unsupported := bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}

	filter := []bpf.Instruction{bpf.LoadAbsolute{Off: syscallOffset, Size: 4}}
	for _, number := range deniedSyscalls {
		filter = append(filter, when(bpf.JumpEqual, number), deny)
	}
	// A filter cannot read the flags of clone3. After ENOSYS, programs fall back to clone.
	filter = append(filter, when(bpf.JumpEqual, unix.SYS_CLONE3), unsupported)

	// All else is allowed, except that clone and unshare go on to the check of their flags.
	filter = append(filter,
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.SYS_CLONE, SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.SYS_UNSHARE, SkipTrue: 1},
		allow,
		bpf.LoadAbsolute{Off: flagsOffset, Size: 4},
	)
	if allowUserNamespaces {
		filter = append(filter, when(bpf.JumpBitsSet, unix.CLONE_NEWUSER), allow)
	}
	return append(filter, when(bpf.JumpBitsSet, namespaceFlags), deny, allow)
}

// when makes the next instruction conditional on a test of the loaded value.
func when(test bpf.JumpTest, value uint32) bpf.Instruction {
	return bpf.JumpIf{Cond: test, Val: value, SkipFalse: 1}
}

// installFilter applies a filter to the calling thread and all that it starts.
func installFilter(filter []bpf.Instruction) error {
	assembled, err := bpf.Assemble(filter)
	if err != nil {
		return err
	}
	var code []unix.SockFilter
	for _, raw := range assembled {
		code = append(code, unix.SockFilter{Code: raw.Op, Jt: raw.Jt, Jf: raw.Jf, K: raw.K})
	}

	// Without this, only a process with CAP_SYS_ADMIN may install a filter.
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return errno
	}
	return nil
}
