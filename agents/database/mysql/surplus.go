package mysql

import (
	"context"
	"fmt"

	"haven/agents/database"
	"haven/internal/diag"
	"haven/internal/phrase"
)

// explainSurplus returns the error for a server that has transactions which the primary lacks. The error says where those
// transactions are from, and how to display them. Haven cannot tell whether they matter: even FLUSH PRIVILEGES gets a GTID.
func (c *session) explainSurplus(ctx context.Context, self string, surplus gtidSet, st status, h transactions, from source) error {
	row, err := c.row(ctx, "select @@log_bin_basename base")
	if err != nil {
		return err
	}
	advice := c.displayStep(self, surplus.beyond(from.transactions.executed), row["base"])

	if surplus.countFrom(h.self) == 0 || st.slave == nil {
		return &database.SurplusError{Advice: advice, Err: diag.Errorf(
			"%w: %s never received these transactions of a former primary (up to GTID %s), and this may be their only copy",
			database.ErrOwnWrites, from.Node, surplus)}
	}
	advice += "\nif they have changed no data, as with FLUSH PRIVILEGES, " + c.repairWithoutCopy(self, surplus, from)
	return &database.SurplusError{Advice: advice, Err: diag.Errorf(
		"%w: it has errant transactions (up to GTID %s), which were written on this server; stop any client that still writes to it",
		database.ErrOwnWrites, surplus)}
}

// beyond returns the spans without the transactions at their beginnings that other has.
func (h gtidSet) beyond(other gtidSet) (rest gtidSet) {
	for _, s := range h {
		for _, o := range other {
			if o.sameOrigin(s) && o.first <= s.first {
				s.first = max(s.first, o.last+1)
			}
		}
		rest = append(rest, s)
	}
	return rest
}

// displayStep says how to print transactions from the binary logs, whose names begin with base. MariaDB's program can
// only select all transactions of their origin.
func (c *session) displayStep(self string, set gtidSet, base string) string {
	logs := phrase.Shell(base) + ".[0-9]*"
	if !c.maria {
		return fmt.Sprintf("to see these transactions, run on %s: mysqlbinlog --verbose --include-gtids=%s %s", self, set, logs)
	}
	s := set[0]
	return fmt.Sprintf("to see these transactions, look for the GTIDs from %s-%s-%d on in the output of this command on %s: "+
		"mariadb-binlog --verbose --server-id=%[2]s %[5]s", s.domain, s.origin, s.first, self, logs)
}

// repairWithoutCopy says how to let a replica follow again whose errant transactions have changed no data. MariaDB knows of
// those transactions only from its binary log. MySQL never forgets a GTID, so the primary has to get the same ones.
func (c *session) repairWithoutCopy(self string, errant gtidSet, from source) string {
	if c.maria {
		return "no copy is needed; run this SQL on " + self + ": RESET MASTER"
	}
	return fmt.Sprintf("commit an empty transaction for each of those GTIDs on %s, such as: "+
		"SET gtid_next = '%s:%d'; BEGIN; COMMIT; SET gtid_next = 'AUTOMATIC'",
		from.Node, errant[0].origin, errant[0].last)
}
