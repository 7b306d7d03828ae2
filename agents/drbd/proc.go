package drbd

import (
	"bufio"
	"bytes"
	"strconv"
	"strings"
	"time"

	"haven/internal/diag"
)

// device is one minor in DRBD 8's /proc/drbd. It has a single, unnamed peer.
type device struct {
	minor      int
	connection string    // the word after cs:
	role       [2]string // of this node and the peer
	disk       [2]string // of this node and the peer
	suspended  bool
	outOfSync  int64 // KiB
	sync       *Sync
}

// parseProc parses /proc/drbd, which in DRBD 9 holds only the version. It skips unknown
// lines and fields, because versions differ.
func parseProc(b []byte) (version string, devices []device, err error) {
	lines := bufio.NewScanner(bytes.NewReader(b))
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) == 0 {
			continue
		}
		if fields[0] == "version:" && len(fields) > 1 && version == "" {
			version = fields[1]
			continue
		}
		if minor, ok := strings.CutSuffix(fields[0], ":"); ok {
			if n, err := strconv.Atoi(minor); err == nil && n >= 0 {
				devices = append(devices, parseDevice(n, fields[1:]))
				continue
			}
		}
		if len(devices) > 0 {
			devices[len(devices)-1].parseProgress(fields)
		}
	}
	if err := lines.Err(); err != nil {
		return "", nil, diag.Errorf("read /proc/drbd: %w", err)
	}
	if version == "" {
		return "", nil, diag.Errorf("read /proc/drbd: it does not begin with a version: %.60q", b)
	}
	return version, devices, nil
}

// parseDevice reads "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----".
func parseDevice(minor int, fields []string) device {
	d := device{
		minor:      minor,
		connection: "Unconfigured",
		role:       [2]string{"Unknown", "Unknown"},
		disk:       [2]string{"DUnknown", "DUnknown"},
	}
	for _, f := range fields {
		key, value, ok := strings.Cut(f, ":")
		if !ok {
			// I/O flags such as r-----; a leading s means suspended.
			if len(f) >= 4 && f[0] == 's' && strings.Trim(f[1:], "-rsaputodbnAB") == "" {
				d.suspended = true
			}
			continue
		}
		switch key {
		case "cs":
			d.connection = value
		case "ro":
			d.role = parsePair(value, d.role)
		case "ds":
			d.disk = parsePair(value, d.disk)
		}
	}
	return d
}

// parsePair parses "LOCAL/PEER". It returns old if s has another form.
func parsePair(s string, old [2]string) [2]string {
	own, peer, ok := strings.Cut(s, "/")
	if !ok || own == "" || peer == "" {
		return old
	}
	return [2]string{own, peer}
}

// parseProgress reads the counter oos, and the lines of a resync or verification:
//
//	[=====>..............] sync'ed: 32.1% (44544/65536)K
//	finish: 0:00:42 speed: 1,044 (1,044) want: 250 K/sec
func (d *device) parseProgress(fields []string) {
	for i, f := range fields {
		if kib, ok := strings.CutPrefix(f, "oos:"); ok {
			d.outOfSync, _ = strconv.ParseInt(kib, 10, 64)
		}
		switch f {
		case "sync'ed:", "verified:":
			if i+1 < len(fields) {
				if p, err := strconv.ParseFloat(strings.TrimSuffix(fields[i+1], "%"), 64); err == nil && p >= 0 && p <= 100 {
					d.ensureSync().Percent = p
				}
			}
		case "finish:":
			if i+1 < len(fields) {
				d.ensureSync().Left = parseTimeLeft(fields[i+1])
			}
		case "speed:":
			if i+1 < len(fields) {
				if n, err := strconv.ParseInt(strings.ReplaceAll(fields[i+1], ",", ""), 10, 64); err == nil && n >= 0 {
					d.ensureSync().Speed = n
				}
			}
		case "stalled", "(stalled)":
			d.ensureSync().Stalled = true
		}
	}
}

func (d *device) ensureSync() *Sync {
	if d.sync == nil {
		d.sync = new(Sync)
	}
	return d.sync
}

// parseTimeLeft reads hours:minutes:seconds. It returns 0 for anything else.
func parseTimeLeft(s string) time.Duration {
	var total int64
	parts := strings.Split(s, ":")
	if len(parts) != 3 {
		return 0
	}
	for _, p := range parts {
		n, err := strconv.ParseInt(p, 10, 32)
		if err != nil || n < 0 {
			return 0
		}
		total = total*60 + n
	}
	return timeLeft(total)
}

// assembleStatus converts a DRBD 8 resource's minors into a DRBD 9 style status.
func assembleStatus(resource, version, peer string, minors []int, devices []device) Status {
	s := Status{Resource: resource, Version: version}
	p := Peer{Name: peer}
	for i, minor := range minors {
		for _, d := range devices {
			if d.minor != minor || d.connection == "Unconfigured" {
				continue
			}
			s.Configured = true
			s.Volumes = append(s.Volumes, Disk{Volume: i, Minor: minor, Role: d.role[0], State: d.disk[0]})
			if s.Role == "" || d.role[0] == primary {
				s.Role = d.role[0]
			}
			if d.suspended {
				s.Suspended = "the peer is not known to be fenced or outdated, or no replica of the data is reachable"
			}
			v := PeerVolume{Volume: i, Replication: "Off", Disk: d.disk[1], OutOfSync: d.outOfSync, Sync: d.sync}
			this := Peer{Connection: d.connection}
			if this.Connected() {
				v.Replication = d.connection
				if d.connection == "Connected" {
					v.Replication = Established
				}
				// Volumes share the connection but resync separately.
				this.Connection = "Connected"
			}
			if p.Connection == "" || !this.Connected() {
				p.Connection = this.Connection
			}
			if p.Role == "" || d.role[1] == primary {
				p.Role = d.role[1]
			}
			p.Volumes = append(p.Volumes, v)
		}
	}
	if s.Configured {
		s.Peers = []Peer{p}
	}
	return s
}
