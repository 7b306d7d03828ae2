package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// session is one connection of the application to a server.
type session interface {
	// query sends a statement, and returns the numbers in its result. It never retries.
	query(ctx context.Context, statement string) ([]int64, error)
	close()
}

// errRefused is wrapped if the server has answered with an error. The session may still work.
var errRefused = errors.New("refused")

// app is the application's account, its password and its database.
const app = "app"

type postgresSession struct{ conn *pgconn.PgConn }

func loginPostgres(ctx context.Context, conn net.Conn) (session, error) {
	config, err := pgconn.ParseConfig("host=127.0.0.1 sslmode=require user=app password=app dbname=app")
	if err != nil {
		return nil, err
	}
	// The driver dials again to cancel a statement. That would release a waiting commit, and hide what Haven
	// does with it. So only the first dial succeeds.
	once := make(chan net.Conn, 1)
	once <- conn
	close(once)
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		conn, ok := <-once
		if !ok {
			return nil, net.ErrClosed
		}
		return conn, nil
	}
	pg, err := pgconn.ConnectConfig(ctx, config)
	if _, answered := errors.AsType[*pgconn.PgError](err); answered {
		err = fmt.Errorf("%w: %w", errRefused, err)
	}
	return postgresSession{pg}, err
}

func (s postgresSession) query(ctx context.Context, statement string) (numbers []int64, err error) {
	results, err := s.conn.Exec(ctx, statement).ReadAll()
	if _, answered := errors.AsType[*pgconn.PgError](err); answered {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	}
	for _, result := range results {
		for _, row := range result.Rows {
			n, parseErr := strconv.ParseInt(string(row[0]), 10, 64)
			numbers = append(numbers, n)
			err = errors.Join(err, parseErr)
		}
	}
	return numbers, err
}

func (s postgresSession) close() { _ = s.conn.Conn().Close() }

type mariadbSession struct {
	db   *sql.DB
	conn *sql.Conn
}

func loginMariaDB(ctx context.Context, conn net.Conn) (session, error) {
	config := mysql.NewConfig()
	config.User = app
	config.Passwd = app
	config.DBName = app
	config.TLSConfig = "skip-verify"
	config.Logger = &mysql.NopLogger{}
	config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	s := mariadbSession{db: sql.OpenDB(connector)}
	s.conn, err = s.db.Conn(ctx)
	if err != nil {
		s.db.Close()
	}
	return s, mariadbError(err)
}

func mariadbError(err error) error {
	if _, answered := errors.AsType[*mysql.MySQLError](err); answered {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	return err
}

func (s mariadbSession) query(ctx context.Context, statement string) (numbers []int64, err error) {
	rows, err := s.conn.QueryContext(ctx, statement)
	if err != nil {
		return nil, mariadbError(err)
	}
	defer rows.Close()
	for rows.Next() {
		var n int64
		if err := rows.Scan(&n); err != nil {
			return nil, err
		}
		numbers = append(numbers, n)
	}
	return numbers, rows.Err()
}

func (s mariadbSession) close() {
	s.conn.Close()
	s.db.Close()
}
