package ipvs

import (
	"bytes"
	"os"
	"path/filepath"

	"haven/agents"
	"haven/problem"
)

// ipvsadmScriptDirs are searched for a group's scripts.
var ipvsadmScriptDirs = []string{"/etc/ha.d/resource.d", "/etc/init.d"}

// maxScriptSize is the size in bytes of the largest script that is read.
const maxScriptSize = 1 << 20

// ScriptWarnings returns, in a review, a warning for each script after a director that calls ipvsadm, because the
// director undoes the script's changes.
func ScriptWarnings(c *agents.Call) (warnings []problem.Problem) {
	if c.Depth != agents.Review {
		return nil
	}
	for _, r := range c.Later {
		if r.Agent == c.Resource.Agent {
			break // the next director warns of the rest
		}
		for _, dir := range ipvsadmScriptDirs {
			path := filepath.Join(dir, filepath.Base(r.Agent))
			info, err := os.Stat(path)
			if err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptSize {
				continue
			}
			text, err := os.ReadFile(path)
			if err == nil && bytes.Contains(text, []byte("ipvsadm")) {
				warnings = append(warnings, agents.Warningf(r.Name, "%s (%s) comes after the director and calls ipvsadm: "+
					"the director reverts these changes within seconds, and connections can fail meanwhile; "+
					"remove %[1]s from the line, because the director replaces it", r.Name, path))
			}
			break
		}
	}
	return warnings
}
