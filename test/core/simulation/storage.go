package simulation

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"haven/cluster/protocol"
)

// storageCopy is a copy's state as a script sets it, for what a volume cannot show: more than two copies, any rank,
// and storage that does not answer. It has no data. The zero value is a good copy.
type storageCopy struct {
	protocol.CopyState
	unresponsive bool // it does not answer
}

func (c *command) copyState() error {
	n, err := c.node()
	if err != nil {
		return err
	}
	key := c.next()
	var s storageCopy
	reported := true
	for len(c.words) > 0 && err == nil {
		switch word, value, _ := strings.Cut(c.next(), "="); word {
		case "rank":
			s.Rank, err = strconv.Atoi(value)
		case "unfit":
			s.Unfit = "it is outdated"
		case "needs-peer":
			s.NeedsPeer = "it cannot call its handler"
		case "sole":
			s.Sole = "the other copy is not whole"
		case "peer-uptodate":
			s.PeerUpToDate = true
		case "unreported":
			reported = false
		case "mute":
			s.unresponsive = true
		default:
			err = fmt.Errorf("unknown data state %q", word)
		}
	}
	if err != nil {
		return err
	}
	if n.daemon == nil {
		return fmt.Errorf("the daemon of %s does not run", n.name)
	}
	n.daemon.copies[n.w.identityOf(key)] = s
	if reported {
		n.reportCopy(key)
	}
	return nil
}

func (n *node) reportCopy(key string) {
	s := n.daemon.copies[n.w.identityOf(key)]
	if s.unresponsive {
		return
	}
	for _, g := range n.activeConfig().Groups {
		for _, r := range g.Resources {
			if g.Name+"/"+r.Name == key {
				n.deliver(protocol.CopyReported{Storage: r.StorageName(), CopyState: s.CopyState, Sample: n.daemon.sample})
			}
		}
	}
}

// sampleCopies has the daemon report all its copies, after the time that its storage takes to answer.
func (n *node) sampleCopies(number int64) {
	for _, c := range n.copies {
		c.agent.sample = number
	}
	d := n.daemon
	for _, g := range n.file.Groups {
		for _, r := range g.Resources {
			if !r.Replicated || r.Replication != "" || n.w.volumeOf(r) != nil {
				continue
			}
			n.w.after(n.w.between(10*time.Millisecond, 100*time.Millisecond), func() {
				d.sample = number
				if n.daemon == d {
					n.reportCopy(g.Name + "/" + r.Name)
				}
			})
		}
	}
}
