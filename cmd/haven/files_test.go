package main

import (
	"context"
	"testing"

	"haven/cmd/haven/internal/clitest"
	"haven/control"
	"haven/control/controltest"
	"haven/control/server"
)

// differing is a daemon whose n2 has another file than n1. From any other node, a third one is missed.
type differing struct{ server.Daemon }

func (differing) CopyFiles(_ context.Context, r control.FilesRequest) ([]control.FilesCopy, error) {
	if r.Group == "db" { // as if it had only one node
		return []control.FilesCopy{}, nil
	}
	if r.Plans["n2"] == "1234" {
		return []control.FilesCopy{{Node: "n2", Plan: "1234", Backup: "/var/lib/haven/previous-files/20260314-010000.000.tar"}}, nil
	}
	copies := []control.FilesCopy{{Node: "n2", Plan: "1234", Diff: "-old\n+new\n", OnlyPublic: true}}
	if r.From == "n4" { // as version 0.6.0 answers
		return []control.FilesCopy{{Node: "n2", Plan: "1234",
			Diff: "change /etc/key on n2\ndiff n2:/etc/key n4:/etc/key\n--- n2:/etc/key\n+++ n4:/etc/key\n@@ -1,2 +1,2 @@\n" +
				" change SECRET\n-SECRET 1\n+SECRET 2\nremove /etc/dir on n2\n"}}, nil
	}
	if r.From != "n1" {
		copies = append(copies, control.FilesCopy{Node: "n1", Error: "n1 is not online: repeat the command when it is"})
	}
	return copies, nil
}

func TestCopy(t *testing.T) {
	s := clitest.Office()
	clitest.Group(&s, "web").HasServices = true
	x := clitest.NewFixture(t, s)
	x.Socket = controltest.Serve(t, differing{x.Daemon}, x.Journal)
	clitest.Golden(t, "files", x.Show(t, "files copy web", "files copy web --from n1 --dry-run", "files copy web --from n1",
		"files copy web --from n1 --yes", "--json files copy web --from n1 --yes", "files copy web --from n3 --yes",
		"files copy db --from n1", "files copy web --from n4 --dry-run", "--json files copy web --from n4 --yes"))
}
