package ocf

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// target is the agent that sets up an iSCSI target.
const target = scheme + "heartbeat:iSCSITarget"

var foreignTarget = problem.Declare("iscsi", problem.Kind{
	Meaning: "tgt or LIO sets up a group's iSCSI target by itself, outside Haven's control. Initiators may then find the " +
		"target on the wrong node, or without its disks.",
	Advice:            "Remove the target from the file that the problem names. See [the iSCSI guide](../how-to/shared-disk.md#serve-a-disk-over-iscsi).",
	EndangersFailover: true,
})

// savedByLIO lists where targetcli saves the targets, and the unit that restores them at boot: on Debian, and
// on Red Hat.
var savedByLIO = []struct{ file, unit string }{
	{"/etc/rtslib-fb-target/saveconfig.json", "rtslib-fb-targetctl"},
	{"/etc/target/saveconfig.json", "target"},
}

// foreignTargets finds a resource's target in the files below root from which tgt or LIO set up targets by themselves.
func foreignTargets(root string, r *config.Resource) (found []problem.Problem) {
	iqn := paramValue(r, "iqn")
	if r.Agent != target || iqn == "" {
		return nil
	}
	add := func(file, headline, fix string) {
		found = append(found, problem.Problem{
			Code:     foreignTarget,
			Part:     file,
			Headline: headline,
			Cause:    "the target is defined in " + file,
			Impact:   "initiators find the target on the wrong node, or without its disks, and get I/O errors",
			Fix:      fix,
		})
	}

	defines := regexp.MustCompile(`(?m)^\s*<target\s+` + regexp.QuoteMeta(iqn) + `\s*>`)
	files, _ := filepath.Glob(filepath.Join(root, "/etc/tgt/conf.d/*.conf")) // the pattern is valid
	for _, file := range append(files, filepath.Join(root, "/etc/tgt/targets.conf")) {
		text, _ := os.ReadFile(file) // a missing file defines nothing
		if defines.Match(text) {
			add(file, fmt.Sprintf("tgt configures %s on every start", iqn), "remove that target from the file")
		}
	}
	for _, saved := range savedByLIO {
		text, _ := os.ReadFile(filepath.Join(root, saved.file))
		enabledBy, _ := filepath.Glob(filepath.Join(root, "/etc/systemd/system/*.wants", saved.unit+".service"))
		if strings.Contains(string(text), `"`+iqn+`"`) && len(enabledBy) > 0 {
			add(saved.file, fmt.Sprintf("%s restores %s at boot", saved.unit, iqn),
				"remove that target from the file, or run: systemctl disable "+phrase.Shell(saved.unit))
		}
	}
	return found
}
