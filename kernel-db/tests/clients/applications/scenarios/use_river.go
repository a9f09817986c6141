// River migrates up and down, and runs unique, scheduled, retried, cancelled and periodic jobs.

package main

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/riverqueue/river/rivertype"
)

type note struct {
	Text string `json:"text"`
}

func (note) Kind() string { return "note" }

type noteWorker struct {
	river.WorkerDefaults[note]
	pool *pgxpool.Pool
}

func (*noteWorker) NextRetry(*river.Job[note]) time.Time { return time.Now().Add(time.Second) }

// Work stores the note, and completes the job in the same transaction.
func (worker *noteWorker) Work(ctx context.Context, job *river.Job[note]) error {
	switch {
	case job.Args.Text == "broken", job.Args.Text == "flaky" && job.Attempt == 1:
		return errors.New("this attempt fails")
	case job.Args.Text == "snoozed" && !strings.Contains(string(job.Metadata), "snoozes"):
		return river.JobSnooze(time.Second)
	case job.Args.Text == "endless":
		<-ctx.Done()
		return ctx.Err()
	}
	return pgx.BeginFunc(ctx, worker.pool, func(tx pgx.Tx) error {
		must(tx.Exec(ctx, "INSERT INTO done (text) VALUES ($1)", job.Args.Text))
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
		return err
	})
}

var reindexed atomic.Bool

// serviceLog follows River's background services, and fails the scenario if one reports an error.
type serviceLog struct{}

func (serviceLog) Write(bytes []byte) (int, error) {
	line := string(bytes)
	if strings.Contains(line, "level=ERROR") && !strings.Contains(line, context.Canceled.Error()) {
		panic(line)
	}
	if strings.Contains(line, "Reindexer: Ran successfully") {
		reindexed.Store(true)
	}
	return len(bytes), nil
}

// onceAtStart replaces midnight as the time at which River rebuilds its indexes.
type onceAtStart struct{ used atomic.Bool }

func (schedule *onceAtStart) Next(now time.Time) time.Time {
	if schedule.used.Swap(true) {
		return now.Add(24 * time.Hour)
	}
	return now.Add(time.Second)
}

type application struct {
	*river.Client[pgx.Tx]
	pool *pgxpool.Pool
}

func newApplication(pool *pgxpool.Pool) application {
	workers := river.NewWorkers()
	river.AddWorker(workers, &noteWorker{pool: pool})
	periodic := river.NewPeriodicJob(
		river.PeriodicInterval(time.Hour),
		func() (river.JobArgs, *river.InsertOpts) { return note{"periodic"}, nil },
		&river.PeriodicJobOpts{RunOnStart: true},
	)
	return application{must(river.NewClient(riverpgxv5.New(pool), &river.Config{
		JobTimeout:        deadline,
		Logger:            slog.New(slog.NewTextHandler(serviceLog{}, &slog.HandlerOptions{Level: slog.LevelDebug})),
		PeriodicJobs:      []*river.PeriodicJob{periodic},
		Queues:            map[string]river.QueueConfig{"default": {MaxWorkers: 4}, "serial": {MaxWorkers: 1}},
		ReindexerSchedule: &onceAtStart{},
		Workers:           workers,
	})), pool}
}

func (app application) column(sql string) []string {
	return must(pgx.CollectRows(must(app.pool.Query(ctx, sql)), pgx.RowTo[string]))
}

func (app application) add(text string, options *river.InsertOpts) int64 {
	return must(app.Insert(ctx, note{text}, options)).Job.ID
}

func (app application) await(id int64, state rivertype.JobState) (job *rivertype.JobRow) {
	waitFor(func() bool {
		job = must(app.JobGet(ctx, id))
		return job.State == state
	})
	return job
}

func (app application) enqueue() {
	serial := func(text string, priority int) river.InsertManyParams {
		options := &river.InsertOpts{Queue: "serial", Priority: priority, Tags: []string{"ordered"}}
		return river.InsertManyParams{Args: note{text}, InsertOpts: options}
	}
	equal(len(must(app.InsertMany(ctx, []river.InsertManyParams{serial("3", 3), serial("1", 1)}))), 2)
	equal(must(app.InsertManyFast(ctx, []river.InsertManyParams{serial("4", 4), serial("2", 2)})), 2)

	unique := &river.InsertOpts{UniqueOpts: river.UniqueOpts{ByArgs: true}}
	first := app.add("unique", unique)
	second := must(app.Insert(ctx, note{"unique"}, unique))
	equal(second.UniqueSkippedAsDuplicate, true)
	equal(second.Job.ID, first)

	tx := must(app.pool.Begin(ctx))
	must(app.InsertTx(ctx, tx, note{"rolled back"}, nil))
	check(tx.Rollback(ctx))
	must(app.JobDelete(ctx, app.add("deleted", nil)))
}

func (app application) work() {
	flaky := app.add("flaky", nil)
	broken := app.add("broken", &river.InsertOpts{MaxAttempts: 2})
	snoozed := app.add("snoozed", nil)
	scheduled := app.add("scheduled", &river.InsertOpts{ScheduledAt: time.Now().Add(2 * time.Second)})
	endless := app.add("endless", nil)
	app.await(endless, rivertype.JobStateRunning)
	must(app.JobCancel(ctx, endless))
	app.await(endless, rivertype.JobStateCancelled)
	equal(app.await(flaky, rivertype.JobStateCompleted).Errors[0].Error, "this attempt fails")
	equal(len(app.await(broken, rivertype.JobStateDiscarded).Errors), 2)
	equal(app.await(snoozed, rivertype.JobStateCompleted).Attempt, 1)
	app.await(scheduled, rivertype.JobStateCompleted)

	postponed := app.add("postponed", &river.InsertOpts{ScheduledAt: time.Now().Add(time.Hour)})
	must(app.JobRetry(ctx, postponed))
	app.await(postponed, rivertype.JobStateCompleted)
	check(app.QueuePause(ctx, "serial", nil))
	equal(must(app.QueueGet(ctx, "serial")).PausedAt != nil, true)
	check(app.QueueResume(ctx, "serial", nil))
	app.await(app.add("5", &river.InsertOpts{Queue: "serial", Priority: 4}), rivertype.JobStateCompleted)
	waitFor(func() bool { return len(app.column("SELECT text FROM done")) == 11 })
}

func (app application) report() {
	equal(app.column("SELECT text FROM done WHERE text < 'a' ORDER BY id"), []string{"1", "2", "3", "4", "5"})
	equal(
		app.column("SELECT text FROM done WHERE text > 'a' ORDER BY text"),
		[]string{"flaky", "periodic", "postponed", "scheduled", "snoozed", "unique"},
	)
	serial := river.NewJobListParams().Queues("serial").States(rivertype.JobStateCompleted).First(3)
	page := must(app.JobList(ctx, serial))
	equal(page.Jobs[0].Tags, []string{"ordered"})
	equal(len(must(app.JobList(ctx, serial.After(page.LastCursor))).Jobs), 2)
	equal(len(must(app.JobList(ctx, river.NewJobListParams().Metadata(`{"snoozes": 1}`))).Jobs), 1)
	equal(len(must(app.JobDeleteMany(ctx, river.NewJobDeleteManyParams().Queues("serial"))).Jobs), 5)
}

func main() {
	pool := must(pgxpool.New(ctx, databaseURL))
	defer pool.Close()
	migrator := must(rivermigrate.New(riverpgxv5.New(pool), nil))
	versions := len(migrator.AllVersions())
	equal(len(must(migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)).Versions), versions)
	must(pool.Exec(ctx, "CREATE TABLE done (id serial, text text)"))

	app := newApplication(pool)
	app.enqueue()
	check(app.Start(ctx))
	app.work()
	waitFor(reindexed.Load)
	check(app.Stop(ctx))
	app.report()

	all := &rivermigrate.MigrateOpts{TargetVersion: -1}
	equal(len(must(migrator.Migrate(ctx, rivermigrate.DirectionDown, all)).Versions), versions)
	equal(app.column("SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), []string{"done"})
}
