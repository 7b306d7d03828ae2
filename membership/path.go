package membership

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"

	"haven/cluster/api"
)

// protocolVersion is the version this program announces. A peer with a higher
// one causes a warning in the log.
const protocolVersion = 1

// meta is what a member says about itself: its metadata in memberlist, as JSON.
type meta struct {
	Protocol int    `json:"v"`
	Version  string `json:"r"`
	// Paths has pathSize bytes for each member that this member reaches directly: the CRC-32 of the name, the loss and
	// dropsLargeFlag in one byte, and the round-trip time in two. Names would not fit into memberlist.MetaMaxSize.
	Paths []byte `json:"p"`
}

// With these limits, meta fits into memberlist.MetaMaxSize.
const (
	pathSize         = 4 + 1 + 2
	maxPaths         = 45
	maxVersionLength = 64
)

// dropsLargeFlag stands for api.Path.DropsLarge.
const dropsLargeFlag = 0x80

// ownPaths returns this node's direct paths, each over the link with the least loss.
func (t *transport) ownPaths() (paths []api.Path) {
	for _, p := range t.roster.Load().order {
		var best api.Path
		for _, l := range p.links {
			if path, ok := l.path(p.name); ok && (best.Peer == "" || isBetter(path, best)) {
				best = path
			}
		}
		if best.Peer != "" {
			paths = append(paths, best)
		}
	}
	return paths
}

func isBetter(a, b api.Path) bool {
	if a.Loss != b.Loss {
		return a.Loss < b.Loss
	}
	return b.DropsLarge && !a.DropsLarge
}

// hasPath reports whether a link to the peer works in both directions.
func (p *peer) hasPath() bool {
	return slices.ContainsFunc(p.links, func(l *peerLink) bool {
		_, works := l.path(p.name)
		return works
	})
}

// path returns how well the link works, and whether it works in both directions.
func (l *peerLink) path(peer string) (api.Path, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	path := api.Path{Peer: peer, Loss: l.meter.loss, RTT: max(int(l.meter.rtt.Milliseconds()), 1), DropsLarge: l.reducedMTU}
	return path, l.up.Load() && !l.meter.outage
}

func encodePaths(paths []api.Path) (b []byte) {
	for _, p := range paths[:min(len(paths), maxPaths)] {
		b = binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE([]byte(p.Peer)))
		loss := byte(p.Loss)
		if p.DropsLarge {
			loss |= dropsLargeFlag
		}
		b = append(b, loss)
		b = binary.BigEndian.AppendUint16(b, uint16(min(p.RTT, math.MaxUint16)))
	}
	return b
}

// decodePaths returns the paths to the named members, in their order.
func decodePaths(b []byte, names []string) (paths []api.Path) {
	for _, name := range names {
		sum := crc32.ChecksumIEEE([]byte(name))
		for entry := range slices.Chunk(b, pathSize) {
			if len(entry) == pathSize && binary.BigEndian.Uint32(entry) == sum {
				rtt := binary.BigEndian.Uint16(entry[5:])
				loss := min(int(entry[4]&^dropsLargeFlag), 100)
				paths = append(paths, api.Path{Peer: name, Loss: loss, RTT: int(rtt), DropsLarge: entry[4]&dropsLargeFlag != 0})
				break
			}
		}
	}
	return paths
}
