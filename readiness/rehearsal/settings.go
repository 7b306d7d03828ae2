package rehearsal

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
)

var (
	// incidentalDirs and incidentalFiles change with a boot, or with the installation of an unrelated package.
	incidentalDirs  = []string{"/proc", "/sys", "/var/cache", "/var/log", "/usr/lib/systemd", "/usr/share/zoneinfo"}
	incidentalFiles = []string{"/etc/ld.so.cache", "/etc/resolv.conf", "/etc/hosts", "/etc/ssl/certs/ca-certificates.crt"}
)

// maxSettingsSize is the size in bytes above which a file counts as data.
const maxSettingsSize = 1 << 20

// Settings returns a digest of the text files that the group has read, such as its configuration and its scripts. Unlike
// Stamp, it stays the same when a library is upgraded, or when a file is written again with the same content. It is empty if
// the kernel has not told which files were read.
func (f Footprint) Settings() string {
	if len(f.Read) == 0 {
		return ""
	}
	ignored := slices.Concat(incidentalFiles, accountFiles, passwordFiles)
	digest := sha256.New()
	for _, path := range slices.Sorted(slices.Values(f.Read)) {
		if isBelow(path, incidentalDirs) || slices.Contains(ignored, path) {
			continue
		}
		info, err := os.Lstat(path)
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxSettingsSize {
			continue
		}
		content, err := os.ReadFile(path)
		if err != nil || bytes.IndexByte(content, 0) >= 0 {
			continue
		}
		stampPath(digest, path, func(bool) bool { return false })
		fmt.Fprintln(digest, sha256.Sum256(content))
	}
	return hex.EncodeToString(digest.Sum(nil)[:16])
}
