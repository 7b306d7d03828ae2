package agents

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"haven/config"
)

// ipvsadmScriptDirs are searched for a group's scripts.
var ipvsadmScriptDirs = []string{"/etc/ha.d/resource.d", "/etc/init.d"}

// maxScriptSize is the size in bytes of the largest script that is read.
const maxScriptSize = 1 << 20

// IpvsadmWarnings returns a warning for each script after the i-th resource of a group that
// calls ipvsadm, because a director at position i undoes its changes. It is meant for a
// Verifier.
func IpvsadmWarnings(g *config.Group, i int) []string {
	var texts []string
	for _, r := range g.Resources[i+1:] {
		for _, dir := range ipvsadmScriptDirs {
			path := filepath.Join(dir, filepath.Base(r.Agent))
			info, err := os.Stat(path)
			if err != nil || !info.Mode().IsRegular() || info.Size() > maxScriptSize {
				continue
			}
			text, err := os.ReadFile(path)
			if err == nil && bytes.Contains(text, []byte("ipvsadm")) {
				texts = append(texts, fmt.Sprintf("%s (%s) comes after it and calls ipvsadm: the director reverts its changes within seconds, "+
					"and connections can fail meanwhile; remove %[1]s from the line, the director replaces it", r.Name, path))
			}
			break
		}
	}
	return texts
}
