// pgx sends values in each query mode, and uses batches, COPY, user types and notifications.

package main

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
)

const schema = `
CREATE TYPE mood AS ENUM ('calm', 'busy');
CREATE DOMAIN postcode AS text CHECK (VALUE <> '');
CREATE TYPE address AS (street text, code postcode, floors integer[]);
CREATE TABLE sample (
  id bigint PRIMARY KEY, name text, ratio float8, price numeric(8, 2), active boolean, data bytea,
  token uuid, seen timestamptz, wait interval, host inet, tags text[], details jsonb, missing integer
);
CREATE TABLE person (id integer PRIMARY KEY, moods mood[], home address);
CREATE TABLE account (id integer PRIMARY KEY, balance integer NOT NULL CHECK (balance >= 0));
`

type sample struct {
	ID      int64
	Name    string
	Ratio   float64
	Price   string
	Active  bool
	Data    []byte
	Token   pgtype.UUID
	Seen    time.Time
	Wait    time.Duration
	Host    netip.Prefix
	Tags    []string
	Details string
	Missing *int32
}

type address struct {
	Street, Code string
	Floors       []int32
}

func value[T any](conn *pgx.Conn, sql string, arguments ...any) T {
	return must(pgx.CollectExactlyOneRow(must(conn.Query(ctx, sql, arguments...)), pgx.RowTo[T]))
}

func serverError(err error) *pgconn.PgError {
	var found *pgconn.PgError
	equal(errors.As(err, &found), true)
	return found
}

func queryModes(conn *pgx.Conn) {
	modes := []pgx.QueryExecMode{
		pgx.QueryExecModeCacheStatement, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeDescribeExec,
		pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol,
	}
	for _, mode := range modes {
		s := sample{
			ID: int64(mode), Name: `Zoë's \ name`, Ratio: 0.1, Price: "12.50", Active: true,
			Data: []byte{0, 255}, Token: pgtype.UUID{Bytes: [16]byte{1, 2}, Valid: true},
			Seen: time.UnixMicro(1700000000123456).UTC(), Wait: 90 * time.Minute,
			Host: netip.MustParsePrefix("127.0.0.1/8"), Tags: []string{"a,b", "NULL"},
			Details: `{"n": [1, null]}`,
		}
		must(conn.Exec(ctx,
			"INSERT INTO sample VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13)", mode,
			s.ID, s.Name, s.Ratio, s.Price, s.Active, s.Data, s.Token, s.Seen, s.Wait, s.Host, s.Tags,
			s.Details, s.Missing))
		rows := must(conn.Query(ctx, "SELECT * FROM sample WHERE id = @id", mode, pgx.NamedArgs{"id": s.ID}))
		stored := must(pgx.CollectExactlyOneRow(rows, pgx.RowToStructByName[sample]))
		stored.Seen = stored.Seen.UTC()
		equal(stored, s)
	}
}

func userTypes(conn *pgx.Conn) {
	names := []string{"mood", "_mood", "postcode", "address"}
	for _, name := range names {
		conn.TypeMap().RegisterType(must(conn.LoadType(ctx, name)))
	}
	home := address{"Mill Lane", "N1", []int32{1, 2}}
	must(conn.Exec(ctx, "INSERT INTO person VALUES (1, $1, $2)", []string{"busy", "calm"}, home))

	// LoadTypes reads all of them with one query.
	other := must(pgx.Connect(ctx, databaseURL))
	defer other.Close(ctx)
	other.TypeMap().RegisterTypes(must(other.LoadTypes(ctx, names)))
	equal(value[address](other, "SELECT home FROM person"), home)
	equal(value[[]string](other, "SELECT moods FROM person"), []string{"busy", "calm"})
}

func copyAndBatch(conn *pgx.Conn) {
	rows := pgx.CopyFromSlice(5000, func(id int) ([]any, error) { return []any{id, 10}, nil })
	equal(must(conn.CopyFrom(ctx, pgx.Identifier{"account"}, []string{"id", "balance"}, rows)), 5000)

	// A batch is one transaction.
	transfer := func(amount int) error {
		batch := &pgx.Batch{}
		batch.Queue("UPDATE account SET balance = balance + $1 WHERE id = $2", amount, 1)
		batch.Queue("UPDATE account SET balance = balance - $1 WHERE id = $2", amount, 2)
		return conn.SendBatch(ctx, batch).Close()
	}
	check(transfer(7))
	failure := serverError(transfer(7))
	equal(
		[]string{failure.Code, failure.TableName, failure.ConstraintName},
		[]string{"23514", "account", "account_balance_check"},
	)
	var csv strings.Builder
	must(conn.PgConn().CopyTo(ctx, &csv, "COPY (SELECT * FROM account WHERE id < 3 ORDER BY id) TO STDOUT CSV"))
	equal(csv.String(), "0,10\n1,17\n2,3\n")
}

func transactions(conn *pgx.Conn, pool *pgxpool.Pool) {
	check(pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, "DELETE FROM account WHERE id = ANY($1)", []int{3, 4}))
		nested := must(tx.Begin(ctx))
		_, err := nested.Exec(ctx, "INSERT INTO account VALUES (5, 0)")
		equal(serverError(err).Code, "23505")
		return nested.Rollback(ctx)
	}))
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			check(pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				balance := value[int](tx.Conn(), "SELECT balance FROM account WHERE id = 0 FOR UPDATE")
				_, err := tx.Exec(ctx, "UPDATE account SET balance = $1 WHERE id = 0", balance+1)
				return err
			}))
		})
	}
	group.Wait()
	var count, total int
	db := stdlib.OpenDBFromPool(pool)
	check(db.QueryRow("SELECT count(*), sum(balance) FROM account").Scan(&count, &total))
	equal([]int{count, total}, []int{4998, 50000})
}

func notifyAndCancel(conn *pgx.Conn, pool *pgxpool.Pool) {
	must(conn.Exec(ctx, "LISTEN news"))
	must(pool.Exec(ctx, "SELECT pg_notify('news', $1)", "hello"))
	equal(must(conn.WaitForNotification(ctx)).Payload, "hello")

	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := conn.Exec(short, "SELECT pg_sleep(600)")
	equal(serverError(err).Code, "57014")
	check(conn.Ping(ctx))
}

func main() {
	config := must(pgx.ParseConfig(databaseURL))
	config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: deadline}
	}
	conn := must(pgx.ConnectConfig(ctx, config))
	defer conn.Close(ctx)
	pool := must(pgxpool.New(ctx, databaseURL))
	defer pool.Close()
	must(conn.Exec(ctx, schema))
	queryModes(conn)
	userTypes(conn)
	copyAndBatch(conn)
	transactions(conn, pool)
	notifyAndCancel(conn, pool)
}
