package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/problem"
)

var (
	linkDown = problem.Declare("link-down", problem.Kind{
		Meaning: "One of the network links between two nodes is down.",
		Advice: "Run `haven link`, which shows the cause if it is known. Check the cable, the switch port and the firewall of " +
			"that link.",
	})
	mtuMismatch = problem.Declare("link-mtu", problem.Kind{
		Meaning: "A link loses large packets, because the network path has a smaller MTU than the node's interface.",
		Advice:  "Set the same MTU on the whole path, including the switches, or lower the MTU of the node's interface.",
	})
)

// Link is one path to one other node.
type Link struct {
	// Peer is the node at the other end of the link.
	Peer string `json:"peer"`
	// Link is the position of the link's address in [nodes], counted from 0.
	Link int `json:"link"`
	// Local is the address of this node on the link.
	Local string `json:"local"`
	// Remote is the address of the peer on the link.
	Remote string `json:"remote"`
	// Up is true if the link works.
	Up bool `json:"up"`
	// RTT is the newest round-trip time in nanoseconds, or 0 if none has been measured.
	RTT       time.Duration `json:"rtt"`
	LastHeard int64         `json:"last_heard"` // Unix milliseconds; 0: never
	// Sent is the number of probes that were sent.
	Sent uint64 `json:"sent"`
	// Lost is the number of probes that were not answered.
	Lost uint64 `json:"lost"`
	Port int    `json:"port"` // the peer's
	// Loss is the recent packet loss in percent of the probes, rounded. It is 0 below 5%, and on a link that is down.
	Loss int `json:"loss,omitempty"`
	// PathMTU is the largest packet that reaches the peer, in bytes with the IP header, or 0 if not
	// measured yet. MTU is the largest packet this machine sends: the path MTU that the kernel knows.
	PathMTU int `json:"path_mtu,omitempty"`
	MTU     int `json:"mtu,omitempty"`
	// DownReason is why the link is down, as far as that is known: key, unproved, cluster, newer, name, own, nat,
	// refused, udp, silence, unreachable. Explain puts the reason in words.
	DownReason string `json:"down_reason,omitempty"`
}

// downReasons gives the cause and the fix for each value of Link.DownReason, most specific first.
var downReasons = []downReason{
	{"key", "PEER uses a different key",
		"copy /etc/haven/key from a cluster member to the node with the wrong key (scp -p)\n" +
			"for a witness, copy the file that haven key witness writes\n" +
			"then, on the node that received it: haven configure apply"},
	{"unproved", "PEER has only a witness key, or knows this node by another name",
		"on PEER: haven status\ncompare [nodes] on both nodes\ncopy /etc/haven/key from this node to PEER (scp -p)"},
	{"cluster", "PEER belongs to a cluster with a different name",
		"compare the cluster name in /etc/haven/haven.toml on both nodes"},
	{"newer", "PEER runs a newer, incompatible version of Haven", "upgrade Haven on this node"},
	{"name", "the node at REMOTE has a name that is not in [nodes]",
		"check the name of that node: uname -n\ncompare /etc/haven/haven.toml on both nodes"},
	{"own", "this node cannot use its own address LOCAL", "check the address: ip address\nread the log: journalctl -u havend"},
	{"nat", "PEER is behind NAT and has not contacted this node",
		"on PEER: haven status\nif havend is running on PEER, allow UDP to the cluster port at LOCAL from any address and port"},
	{"refused", "PEER is up, but nothing is listening on its port PORT",
		"on PEER: systemctl start havend\nif that fails, on PEER: journalctl -u havend -n 20\n" +
			"if havend is running, open port PORT in the firewall of PEER"},
	{"udp", "port PORT of PEER answers over TCP, but no UDP packets arrive",
		"open UDP port PORT in the firewalls of both nodes\nif the port is open, havend may be hung, or [nodes] may differ; on PEER: haven status"},
	{"silence", "REMOTE is not answering on port PORT",
		"check that PEER is powered on and that havend is running\ncheck the network, and the firewalls of both nodes for UDP port PORT"},
	{"unreachable", "REMOTE is unreachable", "check that PEER is powered on\ncheck its cable, its switch port and its address"},
}

type downReason struct{ code, what, fix string }

// LosesLargePackets reports whether the link loses packets that are within this machine's MTU.
func (l Link) LosesLargePackets() bool { return l.Up && l.PathMTU > 0 && l.PathMTU < l.MTU }

// Explain returns why a link loses some or all packets, and the fix, one line per step. Both are empty
// if no cause is known.
func (l Link) Explain() (what, fix string) {
	if l.LosesLargePackets() {
		return fmt.Sprintf("packets larger than %d bytes are lost on the way to %s, but this node's MTU is %d",
			l.PathMTU, l.Peer, l.MTU), l.mtuFix()
	}
	if l.Loss > 0 {
		return describeLoss(l.Loss), lossFix
	}
	if i := l.rank(); i >= 0 {
		replacer := strings.NewReplacer("PEER", l.Peer, "REMOTE", l.Remote, "LOCAL", l.Local, "PORT", strconv.Itoa(l.Port))
		return replacer.Replace(downReasons[i].what), replacer.Replace(downReasons[i].fix)
	}
	return "", ""
}

// minIPv6MTU is the MTU below which Linux turns IPv6 off on an interface (RFC 8200, section 5).
const minIPv6MTU = 1280

func (l Link) mtuFix() string {
	raise := fmt.Sprintf("set MTU %d on the whole path, including the switches and the interface of %s", l.MTU, l.Peer)
	if l.PathMTU < minIPv6MTU {
		return raise
	}
	return lines(fmt.Sprintf("lower this node's MTU, also in its network configuration: ip link set INTERFACE mtu %d", l.PathMTU), "or "+raise)
}

// rejects reports whether the link is down although the peer's packets arrive.
func (l Link) rejects() bool {
	return !l.Up && slices.Contains([]string{"key", "unproved", "cluster", "newer"}, l.DownReason)
}

func (l Link) rank() int {
	return slices.IndexFunc(downReasons, func(t downReason) bool { return t.code == l.DownReason && !l.Up })
}

// withMissingAddresses returns a copy of the links, and sets the reason of each link that is down because this node
// lacks its own address. The transport cannot tell that from the silence of the peer.
func withMissingAddresses(s api.Status, links []Link) []Link {
	self, _ := s.FindNode(s.Node)
	i := slices.IndexFunc(self.Problems, func(p problem.Problem) bool { return p.Code == api.ProblemAddressMissing })
	if i < 0 {
		return links
	}
	missing := strings.Split(self.Problems[i].Part, ", ")
	links = slices.Clone(links)
	for k, l := range links {
		if slices.Contains(missing, l.Local) {
			links[k].DownReason = "own"
		}
	}
	return links
}

// hasNoUsableAddress reports whether this node has links, and cannot use its own address on any of them.
func hasNoUsableAddress(links []Link) bool {
	return len(links) > 0 && !slices.ContainsFunc(links, func(l Link) bool { return l.DownReason != "own" })
}

// explainLinks calls Explain on the link to a node that has the most specific DownReason.
func explainLinks(links []Link, node string) (what, fix string) {
	best := len(downReasons)
	for _, l := range links {
		if r := l.rank(); l.Peer == node && r >= 0 && r < best {
			best = r
			what, fix = l.Explain()
		}
	}
	return what, fix
}

// DownLinks returns the links that are down, except those to absent nodes, which are reported as a
// problem of the node.
func DownLinks(s api.Status, links []Link) []Link {
	var down []Link
	for _, l := range links {
		peer, _ := s.FindNode(l.Peer)
		offline := peer.State == api.NodeOffline || peer.State == api.NodeLeft || peer.State == api.NodeFenced
		if !l.Up && !offline {
			down = append(down, l)
		}
	}
	return down
}

// Problem describes a link of the node self that is down or loses packets.
func (l Link) Problem(self string) problem.Problem {
	cause, fix := l.Explain()
	code := packetLoss
	state := "has packet loss"
	switch {
	case !l.Up:
		code = linkDown
		state = "is down"
	case l.LosesLargePackets():
		code = mtuMismatch
	}
	return problem.Problem{
		Code:     code,
		Subject:  l.subject(self),
		Level:    problem.Warn,
		Headline: headline("link %d to %s (%s - %s) "+state, l.Link, l.Peer, l.Local, l.Remote),
		Cause:    cause,
		Fix:      cmp.Or(fix, "check the cable, the switch port and the firewall of that link"),
	}
}

func (a *assessment) assessDownLinks() {
	for _, l := range DownLinks(a.status, a.links) {
		a.report(l.Problem(a.status.Node))
	}
}

// subject returns the subject of a link of this node. The subject is the same at both ends, so that only one end
// alerts.
func (l Link) subject(self string) problem.Subject {
	return problem.Subject{Node: min(self, l.Peer), Peer: max(self, l.Peer), Part: "link-" + strconv.Itoa(l.Link)}
}

// assessMTU reports links that lose large packets. It merges peers with the same limits.
func (a *assessment) assessMTU() {
	var reported []Link
	for _, l := range a.links {
		alike := func(o Link) bool { return o.Link == l.Link && o.PathMTU == l.PathMTU && o.MTU == l.MTU }
		if !l.LosesLargePackets() {
			continue
		}
		if i := slices.IndexFunc(reported, alike); i >= 0 {
			reported[i].Peer += ", " + l.Peer
		} else {
			reported = append(reported, l)
		}
	}
	for _, l := range reported {
		what, fix := l.Explain()
		a.report(problem.Problem{
			Code: mtuMismatch,
			Node: a.status.Node, Part: fmt.Sprintf("link-%d/%d", l.Link, l.PathMTU),
			Level:    problem.Warn,
			Headline: headline("MTU mismatch on link %d (%s)", l.Link, l.Local),
			Cause:    what,
			Fix:      lines(fix, a.moveOffPath(a.status.Node), a.moveOffPath(strings.Split(l.Peer, ", ")...)),
		})
	}
}
