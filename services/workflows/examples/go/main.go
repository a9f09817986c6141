// Checkout has steps, transactions, a queue and messages, and survives kill -9 at any point.
//
// An order reserves stock, enqueues its payment, waits for the payment's message, and ships. Each
// transaction inserts a row into order_effect. No constraint prevents a duplicate: the library
// commits the row together with the record of the step.
//
// usage: go build && dbos service create checkout -- ./checkout
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	orders         = 5
	paymentsAtOnce = 2
	bankDelay      = 4 * time.Second
	createTable    = `CREATE TABLE IF NOT EXISTS order_effect (
		effect_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
		order_id int NOT NULL,
		effect text NOT NULL)`
)

var (
	database *dbos.DataSource
	payments dbos.Queue
)

func record(ctx dbos.Context, orderID int, effect string) error {
	insert := func(ctx context.Context, tx dbos.Tx) (string, error) {
		_, err := tx.Exec(ctx, "INSERT INTO order_effect (order_id, effect) VALUES ($1, $2)", orderID, effect)
		return effect, err
	}
	_, err := dbos.RunAsTransaction(ctx, database, insert, dbos.WithStepName(effect))
	return err
}

// callBank stands for a request to another system. It runs again if a crash interrupts it.
func callBank(context.Context) (string, error) {
	time.Sleep(bankDelay)
	return rand.Text(), nil
}

func payment(ctx dbos.Context, orderID int) (string, error) {
	receipt, err := dbos.RunAsStep(ctx, callBank, dbos.WithStepName("callBank"))
	if err != nil {
		return "", err
	}
	if err := record(ctx, orderID, "charged"); err != nil {
		return "", err
	}
	return receipt, dbos.Send(ctx, fmt.Sprintf("order-%d", orderID), receipt, "paid")
}

func order(ctx dbos.Context, orderID int) (string, error) {
	if err := record(ctx, orderID, "reserved"); err != nil {
		return "", err
	}
	id := dbos.WithWorkflowID(fmt.Sprintf("payment-%d", orderID))
	if _, err := dbos.RunWorkflow(ctx, payment, orderID, id, dbos.WithQueue(payments)); err != nil {
		return "", err
	}
	receipt, err := dbos.Recv[string](ctx, "paid", time.Hour)
	if err != nil {
		return "", err
	}
	return receipt, record(ctx, orderID, "shipped")
}

// resettingConn reports the end of a connection as a network error, which the library retries. It does
// not retry the "unexpected EOF" that pgx reports when a server is killed, and fails the workflow.
type resettingConn struct{ net.Conn }

func (conn resettingConn) Read(buffer []byte) (int, error) {
	count, err := conn.Conn.Read(buffer)
	if err == io.EOF {
		err = &net.OpError{Op: "read", Net: "tcp", Err: net.ErrClosed}
	}
	return count, err
}

func connect(url string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return resettingConn{conn}, nil
	}
	config.MaxConns = 20
	return pgxpool.NewWithConfig(context.Background(), config)
}

func launch(url string) error {
	if url == "" {
		return errors.New("set DBOS_SYSTEM_DATABASE_URL, or start this program with `dbos service create`")
	}
	// This creates the database, which must exist before the pool connects to it.
	if err := dbos.Migrate(context.Background(), url); err != nil {
		return err
	}
	pool, err := connect(url)
	if err != nil {
		return err
	}
	ctx, err := dbos.NewContext(context.Background(), dbos.Config{AppName: "checkout", SystemDBPool: pool})
	if err != nil {
		return err
	}
	if _, err := pool.Exec(ctx, createTable); err != nil {
		return err
	}
	if database, err = dbos.NewDataSource(ctx, pool); err != nil {
		return err
	}
	if payments, err = dbos.RegisterQueue(ctx, "payments", dbos.WithGlobalConcurrency(paymentsAtOnce)); err != nil {
		return err
	}
	dbos.RegisterWorkflow(ctx, order, dbos.WithWorkflowName("order"))
	dbos.RegisterWorkflow(ctx, payment, dbos.WithWorkflowName("payment"))
	// Launching resumes the workflows that this executor left unfinished.
	if err := dbos.Launch(ctx); err != nil {
		return err
	}
	for orderID := 1; orderID <= orders; orderID++ {
		// A workflow id is an idempotency key: a restart places no order twice.
		id := dbos.WithWorkflowID(fmt.Sprintf("order-%d", orderID))
		if _, err := dbos.RunWorkflow(ctx, order, orderID, id); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	if err := launch(os.Getenv("DBOS_SYSTEM_DATABASE_URL")); err != nil {
		log.Fatal(err)
	}
	select {}
}
