package wake

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"haven/internal/tcp"
)

const (
	// maxConnections limits the record, and the memory that strangers can cause.
	maxConnections = 2000
	// maxSessions limits the sessions that one connection is called for. Several clients may share an address.
	maxSessions = 4
	// maxSlack is below the segment size of any path that NFS is used on.
	maxSlack = 1200
	// idleTime is how long a connection must have been silent to count as idle. A busy client needs no call.
	idleTime = 200 * time.Millisecond
	// lastIdleTime replaces idleTime when the address is about to go, after which no client can be located any more.
	lastIdleTime = 20 * time.Millisecond
	// silenceTime is enough for nfsd to close the connections of an address.
	silenceTime = 2 * time.Second
	// locateTimeout limits the wait for the answers of idle clients. The next Update asks the others again.
	locateTimeout = 100 * time.Millisecond
	// maxAttempts ends the questions to a client whose firewall drops them.
	maxAttempts = 10
)

// Recorder follows the clients of a running server. The zero value is ready, and safe for concurrent use.
type Recorder struct {
	mu       sync.Mutex
	sessions map[tcp.Connection]Session // the newest one seen on each connection
	known    map[tcp.Connection]*known
	attempts map[tcp.Connection]int // to locate a connection
	frozen   map[netip.Addr]func()  // ends the silence; see Freeze
}

// known is what has been learned of a connection.
type known struct {
	Client
	acknowledged uint64 // tcp.Output.Acknowledged at Boundary
	socket       uint64 // tells the connection from a later one with the same ports
}

// Watch learns the sessions of an address family's clients, until ctx ends.
func (r *Recorder) Watch(ctx context.Context, like netip.Addr) error {
	capture, err := tcp.OpenCapture(like, tcp.NFSPort, sessionFilter())
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, capture.Close)()
	for {
		segment, err := capture.Receive(time.Time{})
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			capture.Close()
			return err
		}
		if session, ok := sessionOf(segment.Data); ok {
			r.learn(segment.Connection, session)
		}
	}
}

func (r *Recorder) learn(c tcp.Connection, s Session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sessions == nil {
		r.sessions = map[tcp.Connection]Session{}
	}
	if _, isKnown := r.sessions[c]; isKnown || len(r.sessions) < maxConnections {
		r.sessions[c] = s
	}
}

// Resume takes the sessions from a record of the running server, which an earlier daemon has written.
func (r *Recorder) Resume(clients []Client) {
	for _, c := range clients {
		if len(c.Sessions) > 0 {
			r.learn(c.connection(), c.Sessions[0])
		}
	}
}

// Forget forgets all clients, as for a new server.
func (r *Recorder) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sessions, r.known, r.attempts = nil, nil, nil
}

// Update returns the clients at the virtual IPs, in a fixed order. A client's Boundary changes only if the client has gone
// far beyond it, so that the record is seldom written.
func (r *Recorder) Update(ctx context.Context, addresses []netip.Addr) ([]Client, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.sessions)+len(r.known) == 0 {
		return nil, nil
	}
	sockets, err := listSockets(addresses)
	if err != nil {
		return nil, err
	}
	r.forgetGone(sockets)
	err = r.locate(ctx, addresses, sockets)
	r.advance(sockets, idleTime)

	var clients []Client
	for _, k := range r.known {
		clients = append(clients, k.Client)
	}
	slices.SortFunc(clients, func(a, b Client) int { return cmp.Or(a.Address.Compare(b.Address), a.Server.Compare(b.Server)) })
	return clients, err
}

// advance brings what is known of the open connections up to date.
func (r *Recorder) advance(sockets map[tcp.Connection]tcp.Socket, idle time.Duration) {
	for connection, socket := range sockets {
		k := r.known[connection]
		if k == nil || k.socket != socket.Cookie() {
			continue
		}
		sent := socket.Output.Acknowledged - k.acknowledged
		if socket.Output.Queued == 0 && socket.Output.Idle >= idle && sent > uint64(k.Slack/4) {
			k.Boundary += uint32(sent)
			k.acknowledged = socket.Output.Acknowledged
		}
		k.Sessions = r.sessionsOf(connection)
	}
}

// Freeze must be called just before an address is removed. Update then keeps returning its clients as they are now, until
// Thaw. Freeze returns at once if the address has no clients.
func (r *Recorder) Freeze(ip netip.Addr) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	isAtAddress := func(c tcp.Connection) bool { return c.Local.Addr() == ip }
	if r.frozen[ip] != nil || !slices.ContainsFunc(slices.Collect(maps.Keys(r.known)), isAtAddress) {
		return nil
	}
	sockets, listErr := listSockets([]netip.Addr{ip})
	r.advance(sockets, lastIdleTime)

	endSilence, err := silence(ip)
	time.AfterFunc(silenceTime, endSilence)
	if r.frozen == nil {
		r.frozen = map[netip.Addr]func(){}
	}
	r.frozen[ip] = endSilence
	return errors.Join(listErr, err)
}

// Thaw must be called before an address returns.
func (r *Recorder) Thaw(ip netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if endSilence := r.frozen[ip]; endSilence != nil {
		endSilence()
		delete(r.frozen, ip)
	}
}

// forgetGone forgets the connections that have ended. A session stays while its client has any connection, because the
// client keeps its session when it reconnects.
func (r *Recorder) forgetGone(sockets map[tcp.Connection]tcp.Socket) {
	connected := map[netip.Addr]bool{}
	for c := range sockets {
		connected[c.Remote.Addr()] = true
	}
	maps.DeleteFunc(r.known, func(c tcp.Connection, k *known) bool {
		return r.frozen[c.Local.Addr()] == nil && sockets[c].Cookie() != k.socket
	})
	maps.DeleteFunc(r.attempts, func(c tcp.Connection, _ int) bool { return r.known[c] != nil || sockets[c].Cookie() == 0 })
	maps.DeleteFunc(r.sessions, func(c tcp.Connection, _ Session) bool { return !connected[c.Remote.Addr()] })
}

// sessionsOf returns the session that a connection has used, or else those of the client's other connections.
func (r *Recorder) sessionsOf(c tcp.Connection) (sessions []Session) {
	if s, ok := r.sessions[c]; ok {
		return []Session{s}
	}
	for other, s := range r.sessions {
		if other.Remote.Addr() == c.Remote.Addr() {
			sessions = append(sessions, s)
		}
	}
	slices.SortFunc(sessions, func(a, b Session) int { return bytes.Compare(a.ID, b.ID) })
	sessions = slices.CompactFunc(sessions, func(a, b Session) bool { return bytes.Equal(a.ID, b.ID) })
	return sessions[:min(len(sessions), maxSessions)]
}

// locate learns the sequence numbers of new connections that are idle. The kernel shows only how many bytes a socket has
// sent, but a client's answer to a tickle ACK has the number itself.
func (r *Recorder) locate(ctx context.Context, addresses []netip.Addr, sockets map[tcp.Connection]tcp.Socket) (err error) {
	hasSession := map[netip.Addr]bool{}
	for c := range r.sessions {
		hasSession[c.Remote.Addr()] = true
	}
	if r.known == nil {
		r.known, r.attempts = map[tcp.Connection]*known{}, map[tcp.Connection]int{}
	}
	var wanted []tcp.Connection
	for c, s := range sockets {
		isIdle := s.Output.Queued == 0 && s.Output.Idle >= idleTime
		isNew := r.known[c] == nil && r.attempts[c] < maxAttempts
		if isNew && isIdle && hasSession[c.Remote.Addr()] && len(r.known)+len(wanted) < maxConnections {
			r.attempts[c]++
			wanted = append(wanted, c)
		}
	}
	if len(wanted) == 0 {
		return nil
	}

	expected := map[tcp.Connection]uint32{}
	for _, ip := range addresses {
		err = errors.Join(err, askPositions(ctx, ip, wanted, expected))
	}
	after, listErr := listSockets(addresses)
	for c, boundary := range expected {
		before, now := sockets[c], after[c]
		if now.Cookie() == before.Cookie() && now.Output.Acknowledged == before.Output.Acknowledged && now.Output.Queued == 0 {
			client := Client{Server: c.Local, Address: c.Remote, Boundary: boundary, Slack: min(now.Output.SegmentSize, maxSlack)}
			r.known[c] = &known{Client: client, acknowledged: now.Output.Acknowledged, socket: now.Cookie()}
		}
	}
	return errors.Join(err, listErr)
}

// askPositions adds to expected the sequence number that each connection to ip expects next.
func askPositions(ctx context.Context, ip netip.Addr, connections []tcp.Connection, expected map[tcp.Connection]uint32) error {
	silent := map[tcp.Connection]bool{}
	for _, c := range connections {
		if c.Local.Addr() == ip {
			silent[c] = true
		}
	}
	if len(silent) == 0 {
		return nil
	}
	return converse(ctx, ip, locateTimeout, conversation{
		ask: func(sender *tcp.Sender) {
			for c := range silent {
				for variant := range tcp.TickleVariants {
					sender.Tickle(c, variant)
				}
			}
		},
		isOver: func() bool { return len(silent) == 0 },
		handle: func(_ *tcp.Sender, s tcp.Segment) (isProgress bool) {
			if !silent[s.Connection] || !s.IsBare {
				return false
			}
			delete(silent, s.Connection)
			expected[s.Connection] = s.Acknowledgement
			return true
		},
	})
}

// listSockets returns the connections of nfsd at the addresses.
func listSockets(addresses []netip.Addr) (map[tcp.Connection]tcp.Socket, error) {
	table, err := tcp.OpenTable()
	if err != nil {
		return nil, err
	}
	defer table.Close()
	table.WithOutput = true
	sockets := map[tcp.Connection]tcp.Socket{}
	err = table.Each(addresses, tcp.Connected, func(s tcp.Socket) bool {
		if s.Local.Port() == tcp.NFSPort {
			sockets[s.Connection] = s
		}
		return true
	})
	return sockets, err
}
