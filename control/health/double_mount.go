package health

import (
	"fmt"

	"haven/cluster/api"
	"haven/internal/phrase"
	"haven/problem"
)

var doubleMount = problem.Declare("double-mount", problem.Kind{
	Meaning: "The storage of a group was found mounted or active on a second node while the group's owner had it too. Haven " +
		"stops it there, but a file system on a shared disk may be damaged already.",
	Advice: "Remove what has mounted the storage, such as a line in `/etc/fstab`. Stop the group, and check the file system. " +
		"The problem lasts until you run `haven resource cleanup GROUP`.",
	Delay: problem.AtOnce,
})

// assessDoubleMounts reports the storage that two nodes have had at once.
func (a *assessment) assessDoubleMounts(g api.GroupStatus) {
	for _, x := range g.DoubleMounts {
		a.report(problem.Problem{
			Code:     doubleMount,
			Resource: x.Resource, Node: x.Node,
			Level:    problem.Warn,
			Headline: headline("%s/%s was active on both %s and %s", g.Name, x.Resource, x.Owner, x.Node),
			Plural:   "had their storage active on both " + x.Owner + " and " + x.Node,
			Cause:    fmt.Sprintf("%s has found it active while %s owned the group", x.Node, x.Owner),
			Impact:   "on a shared disk, the file system may be damaged",
			Fix: lines("remove what has mounted it on "+x.Node+", such as a line in /etc/fstab",
				"stop the group, and check the file system",
				fmt.Sprintf("then: haven resource cleanup %s/%s", phrase.Shell(g.Name), phrase.Shell(x.Resource))),
			Since: x.Timestamp,
		})
	}
}
