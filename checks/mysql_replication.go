package checks

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"haven/internal/diag"
)

// replicationCheck checks that a MySQL or MariaDB server is a replica with little lag.
type replicationCheck struct {
	queryIndex int    // index in replicaStatusQueries of the variant that the server accepted last
	detail     string // the lag, for the status
}

// replicaStatusQueries are the variants of the status query: for MariaDB (all
// sources), for MySQL since 8.0.22, and for older versions. MySQL 8.4 rejects
// the last.
var replicaStatusQueries = []string{"SHOW ALL SLAVES STATUS", "SHOW REPLICA STATUS", "SHOW SLAVE STATUS"}

// mysqlSyntaxError is MySQL's code for a syntax error.
const mysqlSyntaxError = 1064

// check returns nil if both threads of every replication channel run and the
// lag does not exceed maxLag.
func (r *replicationCheck) check(ctx context.Context, server driver.QueryerContext, maxLag time.Duration) error {
	var rows driver.Rows
	var err error
	var refused *mysql.MySQLError
	for range replicaStatusQueries {
		rows, err = server.QueryContext(ctx, replicaStatusQueries[r.queryIndex], nil)
		if !errors.As(err, &refused) || refused.Number != mysqlSyntaxError {
			break
		}
		r.queryIndex = (r.queryIndex + 1) % len(replicaStatusQueries)
	}
	if errors.As(err, &refused) {
		// long enough to name the missing privileges
		return diag.Errorf("%s: error %d: %s", replicaStatusQueries[r.queryIndex], refused.Number,
			excerptOf([]byte(refused.Message), 200))
	}
	if err != nil {
		return err
	}

	defer rows.Close()
	row := make([]driver.Value, len(rows.Columns()))
	longest := time.Duration(-1)
	for {
		err := rows.Next(row)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return mysqlQueryError(err)
		}
		behind, err := replicaLag(rows.Columns(), row)
		if err != nil {
			return err
		}
		longest = max(longest, behind)
	}
	switch {
	case longest < 0:
		return diag.New("the server is not a replica")
	case longest > maxLag:
		return diag.Errorf("the replica is %d s behind", longest/time.Second)
	}
	r.detail = fmt.Sprintf("%d s behind", longest/time.Second)
	return nil
}

// replicaLag returns the lag of one replication channel. The columns are called Slave_IO_Running
// or Replica_IO_Running, Seconds_Behind_Master or …_Source.
func replicaLag(columns []string, row []driver.Value) (time.Duration, error) {
	field := func(fits func(s, part string) bool, part string) string {
		for i, name := range columns {
			if fits(name, part) {
				return mysqlText(row[i])
			}
		}
		return ""
	}
	for _, thread := range []string{"IO", "SQL"} {
		state := field(strings.HasSuffix, "_"+thread+"_Running")
		if state == "Yes" {
			continue
		}
		text := field(strings.HasPrefix, "Last_"+thread+"_Error")
		if text == "" {
			return 0, diag.Errorf("replication is not running (%s thread: %s)", thread, state)
		}
		return 0, diag.Errorf("replication is not running (%s thread: %s) after error %s: %s",
			thread, state, field(strings.HasPrefix, "Last_"+thread+"_Errno"), excerptOf([]byte(text), 200))
	}
	seconds, err := strconv.Atoi(field(strings.HasPrefix, "Seconds_Behind_"))
	if err != nil {
		return 0, diag.New("the replication lag is unknown")
	}
	return time.Duration(seconds) * time.Second, nil
}
