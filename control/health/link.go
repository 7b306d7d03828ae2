package health

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/cluster/api"
)

// Link is one path to one other node.
type Link struct {
	Peer      string        `json:"peer"`
	Link      int           `json:"link"` // index of the address in [nodes], from 0
	Local     string        `json:"local"`
	Remote    string        `json:"remote"`
	Up        bool          `json:"up"`
	RTT       time.Duration `json:"rtt"`        // newest round-trip time, nanoseconds; 0: never measured
	LastHeard int64         `json:"last_heard"` // Unix milliseconds; 0: never
	Sent      uint64        `json:"sent"`       // probes sent
	Lost      uint64        `json:"lost"`       // probes not answered
	Port      int           `json:"port"`       // the peer's
	// Loss is the recent packet loss, in percent of the probes, rounded. It is 0 below 5 %, and on a link that is down.
	Loss int `json:"loss,omitempty"`
	// PathMTU is the largest packet that reaches the peer, in bytes with the IP header, or 0 if not
	// measured yet. MTU is the largest packet this machine sends: the path MTU that the kernel knows.
	PathMTU int `json:"path_mtu,omitempty"`
	MTU     int `json:"mtu,omitempty"`
	// DownReason is why it is down, as far as that is known: key, unproved, cluster, newer, name, own,
	// nat, refused, udp, silence, unreachable. Explain puts it in words.
	DownReason string `json:"down_reason,omitempty"`
}

// downReasons gives the cause and the remedies for each value of Link.DownReason, most specific first.
var downReasons = []downReason{
	{"key", "PEER uses another key",
		"copy /etc/haven/key from a node that is in the cluster (scp -p; for a witness, what haven key witness writes), " +
			"then on the machine that got it: haven configure reload"},
	{"unproved", "PEER has only a witness key, or another name for this node",
		"on PEER: haven status; compare [nodes] on both nodes; copy /etc/haven/key from this node (scp -p)"},
	{"cluster", "PEER belongs to a cluster with a different name",
		"compare the name in /etc/haven/haven.toml on both nodes"},
	{"newer", "PEER runs a newer Haven, which this node does not understand", "install the newer version here"},
	{"name", "the node at REMOTE has a name that is not in [nodes]",
		"on that node: uname -n; compare /etc/haven/haven.toml on both nodes"},
	{"own", "this node's own address LOCAL cannot be used", "ip address; journalctl -u havend"},
	{"nat", "PEER is behind NAT, and does not call",
		"on PEER: haven status; if havend runs there, let it send UDP to the cluster's port at LOCAL, from any address and port"},
	{"refused", "PEER is up, but nothing listens on its port PORT",
		"on PEER: systemctl start havend; journalctl -u havend -n 20; if it runs, the firewall there refuses port PORT"},
	{"udp", "port PORT of PEER answers over TCP, but no UDP packets arrive",
		"on PEER: haven status; journalctl -u havend -n 20 (its daemon may hang, or have other names in [nodes]); " +
			"if they show no cause, let UDP port PORT through, in the firewalls of both nodes"},
	{"silence", "REMOTE does not answer on port PORT",
		"is PEER powered on? is havend running there? then check the firewalls of both nodes, UDP port PORT; then the network"},
	{"unreachable", "nothing answers at REMOTE", "is PEER powered on? then check its cable, the switch and its address"},
}

type downReason struct{ code, what, fix string }

// LosesLargePackets reports whether the link loses packets that are within this machine's MTU.
func (l Link) LosesLargePackets() bool { return l.Up && l.PathMTU > 0 && l.PathMTU < l.MTU }

// Explain returns why a link loses some or all packets, and the remedies in order. Both are empty
// if no cause is known.
func (l Link) Explain() (what, fix string) {
	if l.LosesLargePackets() {
		return fmt.Sprintf("packets of more than %d bytes are lost on the way to %s, and this node sends up to %d",
			l.PathMTU, l.Peer, l.MTU), l.mtuRemedy()
	}
	if l.Loss > 0 {
		return describeLoss(l.Loss), lossRemedy
	}
	if i := l.rank(); i >= 0 {
		replacer := strings.NewReplacer("PEER", l.Peer, "REMOTE", l.Remote, "LOCAL", l.Local, "PORT", strconv.Itoa(l.Port))
		return replacer.Replace(downReasons[i].what), replacer.Replace(downReasons[i].fix)
	}
	return "", ""
}

// minIPv6MTU is the MTU below which Linux turns IPv6 off on an interface (RFC 8200, section 5).
const minIPv6MTU = 1280

func (l Link) mtuRemedy() string {
	raise := fmt.Sprintf("set MTU %d on the whole path, including the switches and the interface of %s", l.MTU, l.Peer)
	if l.PathMTU < minIPv6MTU {
		return raise
	}
	return fmt.Sprintf("ip link set INTERFACE mtu %d here, and in the configuration of the interface; or %s", l.PathMTU, raise)
}

// rejects reports whether the link is down although the peer's packets arrive.
func (l Link) rejects() bool {
	return !l.Up && slices.Contains([]string{"key", "unproved", "cluster", "newer"}, l.DownReason)
}

func (l Link) rank() int {
	return slices.IndexFunc(downReasons, func(t downReason) bool { return t.code == l.DownReason && !l.Up })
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
		peer, _ := findNode(s, l.Peer)
		offline := peer.State == api.NodeOffline || peer.State == api.NodeLeft || peer.State == api.NodeFenced
		if !l.Up && !offline {
			down = append(down, l)
		}
	}
	return down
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
		a.add(Warn, fmt.Sprintf("link %d (%s): %s", l.Link, l.Local, what), fix)
	}
}
