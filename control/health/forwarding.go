package health

import (
	"fmt"
	"time"

	"haven/cluster/api"
	"haven/internal/phrase"
)

// ForwardingText says what a group has left on its former owners, or returns "" if that is nothing. It is no problem.
func ForwardingText(s api.Status, g api.GroupStatus) string {
	if g.Forwarding.Connections == 0 {
		return ""
	}
	owner, _ := s.FindNode(g.Owner)
	self, _ := s.FindNode(s.Node)
	ownersTime := s.Timestamp - self.ClockAhead + owner.ClockAhead
	remaining := time.Duration(g.Forwarding.Until-ownersTime) * time.Millisecond
	return fmt.Sprintf("forwarding %s to the former owner for at most %s",
		phrase.Count(g.Forwarding.Connections, "connection"), phrase.Duration(max(remaining.Round(time.Second), time.Second)))
}
