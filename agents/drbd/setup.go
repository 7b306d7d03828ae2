package drbd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"haven/config"
	"haven/internal/diag"
	"haven/internal/nodefile"
	"haven/internal/process"
)

// Two things in the way that DRBD is set up on a node can lose writes, whatever the daemon does. drbdadm adjust removes a
// policy that is not in the resource file, and drbd.service connects a restored machine before the cluster has checked it.
// Both belong to the administrator, so Haven reports them as CodeUnsafeSetup, and corrects them only when asked to.

// losesPolicy reports whether drbdadm adjust removes the policy that Haven supplies for a resource.
func (r *ConfResource) losesPolicy() bool {
	return !r.ignored && r.Fencing() != freezeWrites && r.checkProtectable() == nil
}

// startsAtBoot reports whether drbd.service is enabled.
func (k *Kernel) startsAtBoot() bool {
	links, _ := filepath.Glob(k.path("/etc/systemd/system/*.wants/drbd.service")) // the pattern is valid
	return len(links) > 0
}

// isAllManaged reports whether Haven brings up all resources that this host has, so that none depends on drbd.service.
func (c *Conf) isAllManaged(cluster *config.Cluster, host string) bool {
	return !slices.ContainsFunc(c.Resources, func(r ConfResource) bool {
		g, _, _ := GroupOf(cluster, r.Name)
		return !r.ignored && !slices.Contains(g.Nodes, r.NodeOf(cluster, host))
	})
}

// CorrectSetup corrects what this node reports as CodeUnsafeSetup for some groups. It returns a sentence for each change
// that it has made, also with an error. It changes nothing in the kernel, and may be repeated.
func (k *Kernel) CorrectSetup(ctx context.Context, cluster *config.Cluster, node string, groups []string) (changes []string, err error) {
	conf, err := k.Conf(ctx)
	if err != nil {
		return nil, err
	}
	for _, r := range conf.Resources {
		g, _, _ := GroupOf(cluster, r.Name)
		if !slices.Contains(groups, g.Name) || !NeedsProtection(&g, node) || !r.losesPolicy() || r.hasOwnHandler() {
			continue
		}
		if err := k.writeFencing(ctx, &r); err != nil {
			return changes, diag.Errorf("cannot write the fencing policy of %s into %s: %w", r.Name, r.File, err)
		}
		changes = append(changes, fmt.Sprintf("%s now has the fencing policy and Haven's handler for %s", r.File, r.Name))
	}

	if k.startsAtBoot() && conf.isAllManaged(cluster, k.hostname()) {
		disable := process.Command{Path: process.Find("systemctl"), Args: []string{"disable", "drbd.service"}}
		if _, err := process.RunChecked(ctx, k.Runner, disable); err != nil {
			return changes, diag.Errorf("cannot disable drbd.service: %w", err)
		}
		changes = append(changes, "drbd.service no longer starts at boot: Haven brings DRBD up")
	}
	return changes, nil
}

// writeFencing edits the file of a resource. The file keeps its owner and mode, and a link to it stays a link.
func (k *Kernel) writeFencing(ctx context.Context, r *ConfResource) error {
	path, err := filepath.EvalSymlinks(k.path(r.File))
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	haven, err := k.findHandler(ctx, handlerProgram{})
	if err != nil {
		return err
	}
	version := k.loadModule(ctx)
	if version == "" {
		return diag.New("the syntax depends on the version of DRBD, and its kernel module cannot be loaded")
	}
	text, ok := withFencing(string(old), r.Name, haven.path, IsVersion8(version))
	if !ok {
		return diag.New("Haven cannot find the resource's section in that file; add the settings yourself")
	}

	// A bad file would break drbdadm for all resources. The draft is beside the file, whose includes may be relative.
	draft := nodefile.Volatile(filepath.Join(filepath.Dir(k.path(r.File)), ".haven-draft"))
	if err := draft.Write([]byte(text)); err != nil {
		return err
	}
	defer os.Remove(draft.Path())
	if _, err := k.run(ctx, false, "drbdadm", "--dry-run", "--config-file", draft.Path(), "sh-dev", r.Name); err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return nodefile.Durable(path).WithMode(info.Mode().Perm()).WithOwner(int(owner.Uid), int(owner.Gid)).Write([]byte(text))
}
