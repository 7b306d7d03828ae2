package vm

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"haven/test/lab/image"
)

// selinuxParameters turn SELinux on. The journal gets the denials, unless audit=0 is given too, even before them.
const selinuxParameters = " security=selinux enforcing=1 audit=1 audit_backlog_limit=8192"

// selinuxDropIn runs the lab's commands in the context of root's login, which only a shell can enter.
const selinuxDropIn = `[Service]
SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0-s0:c0.c1023
ExecStart=
ExecStart=/bin/sh -c "exec ` + guestProgram + `"
`

//go:embed label-tree
var labelTree string

// labelledImage is the ext4 image of a root tree with a policy module installed, with the kernel's modules, and with
// SELinux labels on all files. It is made once for each version of the module. An emulated machine would need minutes for that.
func labelledImage(ctx context.Context, tree, module string, k *kernel) (string, error) {
	policy, err := os.ReadFile(module)
	if err != nil {
		return "", fmt.Errorf("read the policy module: %w", err)
	}
	dir, err := cacheDir("disks")
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(policy, labelTree, k.image))
	file := filepath.Join(dir, fmt.Sprintf("%s-%x.ext4", filepath.Base(tree), sum[:8]))
	unlock, err := image.Lock(ctx, file+".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(file); err == nil {
		return file, nil
	}

	labelled, err := os.MkdirTemp(dir, "labelled-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(labelled)
	_, err = runCommand(ctx, 10*time.Minute, ".", "sh", "-ec", labelTree, "label-tree", tree, k.moduleTree, module, labelled)
	if err != nil {
		return "", fmt.Errorf("label a copy of %s, which needs the package selinux-policy-default: %w", tree, err)
	}
	return file, makeImage(ctx, labelled, file, rootSpare)
}
