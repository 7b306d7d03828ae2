package drbd

import (
	"net/netip"
	"slices"
)

// Layout is what a resource occupies on one host, according to drbd.conf.
type Layout struct {
	Minors  []int
	Address netip.AddrPort
	Disks   []string // backing devices
	// MetaDisks lists the devices with external metadata.
	MetaDisks []string
}

// Layout returns the resource's layout on a host, as in uname -n. ok is false if the resource has no section for the
// host.
func (r *ConfResource) Layout(host string) (l Layout, ok bool) {
	h, ok := r.hostSection(host)
	if !ok {
		return Layout{}, false
	}
	l.Minors = h.Minors

	var section []statement
	for _, s := range r.body {
		if s.word(0) == "on" && slices.Contains(s.words[1:], host) {
			section = s.block
		}
	}
	inherited := func(key string) []string {
		if own := arguments(section, key); len(own) > 0 {
			return own
		}
		return arguments(r.body, key)
	}
	l.Disks = inherited("disk")
	l.MetaDisks = slices.DeleteFunc(inherited("meta-disk"), func(d string) bool { return d == "internal" })
	for _, word := range arguments(section, "address") {
		if address, err := netip.ParseAddrPort(word); err == nil {
			l.Address = address
		}
	}
	return l, true
}

// arguments returns the words after key in the statements of a block and of its volumes.
func arguments(block []statement, key string) []string {
	var words []string
	for _, s := range block {
		switch s.word(0) {
		case "volume":
			words = append(words, arguments(s.block, key)...)
		case key:
			words = append(words, s.words[1:]...)
		}
	}
	return words
}

// ParseResource parses a file that has one resource section and nothing else. ok is false for any other text.
func ParseResource(text string) (r ConfResource, ok bool) {
	c := parseConf(text)
	if len(parseStatements(text)) != 1 || len(c.Resources) != 1 {
		return ConfResource{}, false
	}
	return c.Resources[0], true
}

// FindResource returns the named resource in the text of a file. It does not follow includes.
func FindResource(text, name string) (ConfResource, bool) { return parseConf(text).Resource(name) }
