package main

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// turnOfCommit returns a number that depends on the newest commit of the clone in dir alone. It is the number of commits,
// so that successive ones take the slices in turn. A shallow clone would count the same number every time, so there it
// is the beginning of the commit's hash, and the slices are drawn by chance.
func turnOfCommit(ctx context.Context, dir string) (uint64, error) {
	shallow, err := git(ctx, dir, "rev-parse", "--is-shallow-repository")
	if err != nil {
		return 0, err
	}
	if shallow == "true" {
		hash, err := git(ctx, dir, "rev-parse", "HEAD")
		if err != nil {
			return 0, err
		}
		return strconv.ParseUint(hash[:16], 16, 64)
	}
	count, err := git(ctx, dir, "rev-list", "--count", "HEAD")
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(count, 10, 64)
}

func git(ctx context.Context, dir string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(complaint.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
