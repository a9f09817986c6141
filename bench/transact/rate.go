// Rate runs workflows of three steps through DBOS Transact for Go, and prints their number and the
// seconds that they took. It is built in the module of services/workflows/examples/go.
//
// usage: rate URL DURATION
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	schema  = "bench_go"
	steps   = 3
	callers = 32
	// The library keeps some connections for itself.
	connections = callers + 4
	// The library's own database would default to READ COMMITTED. PostgreSQL would cache a
	// sequential scan while the tables are new.
	tuning = `SET default_transaction_isolation = 'read committed';
		SELECT set_config(name, 'off', false) FROM pg_settings WHERE name IN ('enable_seqscan', 'jit')`
	dropSchema  = "DROP SCHEMA IF EXISTS " + schema + " CASCADE"
	countStored = "SELECT (SELECT count(*) FROM " + schema + ".workflow_status WHERE status = 'SUCCESS')," +
		" (SELECT count(*) FROM " + schema + ".operation_outputs)"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func addSteps(ctx dbos.Context, number int) (int, error) {
	for range steps {
		next, err := dbos.RunAsStep(ctx, func(context.Context) (int, error) { return number + 1, nil })
		if err != nil {
			return 0, err
		}
		number = next
	}
	return number, nil
}

// load returns the number of workflows that the callers have begun within the duration. All have ended.
func load(ctx dbos.Context, duration time.Duration) int64 {
	var count atomic.Int64
	var group sync.WaitGroup
	end := time.Now().Add(duration)
	for caller := range callers {
		group.Go(func() {
			for time.Now().Before(end) {
				handle := must(dbos.RunWorkflow(ctx, addSteps, caller))
				if result := must(handle.GetResult()); result != caller+steps {
					log.Fatalf("a workflow with the input %d returned %d", caller, result)
				}
				count.Add(1)
			}
		})
	}
	group.Wait()
	return count.Load()
}

func connect(url string) *pgxpool.Pool {
	config := must(pgxpool.ParseConfig(url))
	config.MaxConns = connections
	config.AfterConnect = func(ctx context.Context, connection *pgx.Conn) error {
		_, err := connection.Exec(ctx, tuning)
		return err
	}
	return must(pgxpool.NewWithConfig(context.Background(), config))
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: rate URL DURATION")
	}
	background := context.Background()
	duration := must(time.ParseDuration(os.Args[2]))
	own := must(pgx.Connect(background, os.Args[1]))
	must(own.Exec(background, dropSchema))
	ctx := must(dbos.NewContext(background, dbos.Config{
		AppName:        "rate",
		DatabaseSchema: schema,
		SystemDBPool:   connect(os.Args[1]),
		Logger:         slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}))
	dbos.RegisterWorkflow(ctx, addSteps)
	check(dbos.Launch(ctx))

	warmUp := load(ctx, duration/5)
	start := time.Now()
	measured := load(ctx, duration)
	seconds := time.Since(start).Seconds()

	var workflows, outputs int64
	check(own.QueryRow(background, countStored).Scan(&workflows, &outputs))
	if workflows != warmUp+measured || outputs != steps*workflows {
		log.Fatalf("%d workflows have ended, but %d are stored, with %d steps", warmUp+measured, workflows, outputs)
	}
	dbos.Shutdown(ctx, time.Minute)
	must(own.Exec(background, dropSchema))
	fmt.Println(measured, seconds)
}
