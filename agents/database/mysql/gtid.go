package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/internal/diag"
)

// gtidSet is a set of transactions, in ascending order and without overlaps.
type gtidSet []gtidRange

// gtidRange is a range of the sequence numbers of one origin. MariaDB's GTID 0-1-42 is the span from 1 to 42
// of the origin 1 in the domain 0. MySQL has no domains, and an origin is a server's UUID with an optional tag.
type gtidRange struct {
	domain, origin string
	first, last    uint64
}

// parseGTIDSet reads a list of MariaDB's GTIDs or a GTID set of MySQL, and returns the union of all.
func parseGTIDSet(texts ...string) (gtidSet, error) {
	var h gtidSet
	isSeparator := func(r rune) bool { return r == ',' || r <= ' ' }
	for _, word := range strings.FieldsFunc(strings.Join(texts, ","), isSeparator) {
		spans, err := parseGTIDRanges(word)
		if err != nil {
			return nil, diag.Errorf("the server has a GTID in an unknown format: %q", word)
		}
		h = append(h, spans...)
	}
	return h.union(nil), nil
}

func parseGTIDRanges(word string) (spans []gtidRange, err error) {
	parts := strings.Split(word, ":")
	if len(parts) == 1 {
		domain, rest, _ := strings.Cut(word, "-")
		origin, number, _ := strings.Cut(rest, "-")
		last, err := strconv.ParseUint(number, 10, 64)
		return []gtidRange{{domain, origin, 1, last}}, err
	}

	origin := parts[0]
	for _, part := range parts[1:] {
		from, to, _ := strings.Cut(part, "-")
		first, err := strconv.ParseUint(from, 10, 64)
		if err != nil { // a part that is not a range is a tag
			origin = parts[0] + ":" + part
			continue
		}
		last, err := strconv.ParseUint(cmp.Or(to, from), 10, 64)
		if err != nil || last < first {
			return nil, strconv.ErrSyntax
		}
		spans = append(spans, gtidRange{"", origin, first, last})
	}
	return spans, nil
}

func (a gtidRange) sameOrigin(b gtidRange) bool { return a.domain == b.domain && a.origin == b.origin }

func (h gtidSet) union(other gtidSet) (all gtidSet) {
	sorted := slices.SortedFunc(slices.Values(slices.Concat(h, other)), func(a, b gtidRange) int {
		return cmp.Or(cmp.Compare(a.domain, b.domain), cmp.Compare(a.origin, b.origin), cmp.Compare(a.first, b.first))
	})
	for _, s := range sorted {
		n := len(all) - 1
		extendsLast := n >= 0 && all[n].sameOrigin(s) && max(s.first, 1)-1 <= all[n].last
		if extendsLast {
			all[n].last = max(all[n].last, s.last)
		} else {
			all = append(all, s)
		}
	}
	return all
}

// latestPerDomain keeps only the newest GTID of each of MariaDB's domains, where the origins share one sequence.
func (h gtidSet) latestPerDomain() (tips gtidSet) {
	for _, s := range h {
		if n := len(tips) - 1; n < 0 || s.domain == "" || tips[n].domain != s.domain {
			tips = append(tips, s)
		} else if s.last > tips[n].last {
			tips[n] = s
		}
	}
	return tips
}

// size counts the transactions.
func (h gtidSet) size() (n uint64) {
	for _, s := range h.latestPerDomain() {
		n += s.last - s.first + 1
	}
	return n
}

func (h gtidSet) without(drop func(gtidRange) bool) gtidSet {
	return slices.DeleteFunc(slices.Clone(h), drop)
}

func (s gtidRange) isFrom(server string) bool {
	return s.origin == server || strings.HasPrefix(s.origin, server+":")
}

// countFrom returns a number that grows with each transaction of this server.
func (h gtidSet) countFrom(server string) uint64 {
	return h.without(func(s gtidRange) bool { return !s.isFrom(server) }).size()
}

// notIn returns the spans that other does not have completely.
func (h gtidSet) notIn(other gtidSet) gtidSet {
	return h.without(func(s gtidRange) bool {
		return slices.ContainsFunc(other, func(o gtidRange) bool {
			return o.sameOrigin(s) && o.first <= s.first && s.last <= o.last
		})
	})
}

// String returns the server's own notation.
func (h gtidSet) String() string {
	var words []string
	for _, s := range h {
		if s.domain != "" {
			words = append(words, fmt.Sprintf("%s-%s-%d", s.domain, s.origin, s.last))
		} else {
			words = append(words, fmt.Sprintf("%s:%d-%d", s.origin, s.first, s.last))
		}
	}
	return strings.Join(words, ",")
}

// transactions are what one server has applied and received.
type transactions struct {
	self      string  // the origin of the server's own transactions
	executed  gtidSet // applied or written on this server; for MariaDB with the last GTID of each origin
	retrieved gtidSet // has been received in full, and perhaps not been applied
}

func (h transactions) received() uint64 { return h.executed.union(h.retrieved).size() }

func (h transactions) applied() uint64 { return h.executed.size() }

// upToGap leaves out the primary's own transactions while a transaction of a former primary is missing. MySQL continues
// after a transaction that it has skipped. A position is a count of transactions, so the later transactions would hide
// the gap.
func (h transactions) upToGap(primary transactions) transactions {
	fromPrimary := func(s gtidRange) bool { return s.isFrom(primary.self) }
	missing := primary.executed.without(fromPrimary).notIn(h.executed.union(h.retrieved))
	if len(missing) > 0 {
		h.executed = h.executed.without(fromPrimary)
		h.retrieved = h.retrieved.without(fromPrimary)
	}
	return h
}

// transactions reads what has been applied. What has been received is taken from st.
func (c *session) transactions(ctx context.Context, st status) (h transactions, err error) {
	query := "select @@server_uuid self, @@global.gtid_executed done"
	if c.maria {
		query = "select @@global.server_id self, concat(@@global.gtid_binlog_state, ',', @@global.gtid_slave_pos) done"
	}
	row, err := c.row(ctx, query)
	if err != nil {
		return h, err
	}
	h.self = row["self"]
	h.executed, err = parseGTIDSet(row["done"])
	if err != nil {
		return h, err
	}
	h.retrieved, err = parseGTIDSet(st.slave["gtid_io_pos"], st.slave["retrieved_gtid_set"])
	return h, err
}

// readState reads the status, and then the transactions.
func (c *session) readState(ctx context.Context) (status, transactions, error) {
	st, err := c.status(ctx)
	if err != nil {
		return st, transactions{}, err
	}
	h, err := c.transactions(ctx, st)
	return st, h, err
}
