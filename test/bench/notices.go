package main

import (
	"regexp"
	"strings"
	"time"

	"haven/cluster/api"
)

// notice is a line of a daemon's log that has a kind.
type notice struct {
	node string
	at   time.Time // to the millisecond
	kind api.NoticeKind
	line string
}

var noticeLine = regexp.MustCompile(`^time=(\S+) .* kind=([a-z-]+)`)

// parseNotices reads the text of testcluster.Cluster.Logs.
func parseNotices(logs string) (all []notice) {
	node := ""
	for line := range strings.SplitSeq(logs, "\n") {
		if name, ok := strings.CutPrefix(line, "===== havend on "); ok {
			node = name
		} else if m := noticeLine.FindStringSubmatch(line); m != nil {
			at, _ := time.Parse(time.RFC3339, m[1])
			all = append(all, notice{node, at, api.NoticeKind(m[2]), line})
		}
	}
	return all
}
