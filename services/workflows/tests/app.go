// The Go library's counterpart of app.py. It is built in the module of ../examples/go.
//
// usage: app URL SCHEMA
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
)

const patience = 10 * time.Minute

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func double(ctx dbos.Context, number int) (int, error) {
	step := func(context.Context) (int, error) { return 2 * number, nil }
	return dbos.RunAsStep(ctx, step, dbos.WithStepName("double"))
}

func child(ctx dbos.Context, _ string) (string, error) {
	return dbos.Recv[string](ctx, "go", patience)
}

func sample(ctx dbos.Context, waits bool) (int, error) {
	if _, err := double(ctx, 20); err != nil {
		return 0, err
	}
	for _, value := range []int{1, 2} {
		if err := dbos.SetEvent(ctx, "progress", value); err != nil {
			return 0, err
		}
		if err := dbos.WriteStream(ctx, "log", value); err != nil {
			return 0, err
		}
	}
	if waits {
		id := dbos.WithWorkflowID(must(dbos.GetWorkflowID(ctx)) + "-child")
		if _, err := dbos.RunWorkflow(ctx, child, "", id); err != nil {
			return 0, err
		}
		if _, err := dbos.Recv[string](ctx, "go", patience); err != nil {
			return 0, err
		}
	}
	return double(ctx, 21)
}

func execute(ctx dbos.Context, command []any) {
	id := command[1].(string)
	// A queue's name is the last argument, and may be null.
	queue, _ := command[len(command)-1].(string)
	withID := dbos.WithWorkflowID(id)
	switch command[0] {
	case "run":
		served := dbos.WithQueue(must(dbos.RetrieveQueue(ctx, "served")))
		must(must(dbos.RunWorkflow(ctx, sample, false, withID, served)).GetResult())
	case "start":
		must(dbos.RunWorkflow(ctx, sample, true, withID))
	case "park":
		parked := dbos.WithQueue(must(dbos.RetrieveQueue(ctx, "parked")))
		must(dbos.RunWorkflow(ctx, sample, false, withID, parked, dbos.WithPriority(5), dbos.WithDeduplicationID(id)))
	case "fork":
		must(dbos.ForkWorkflow[int](ctx, dbos.ForkWorkflowInput{
			OriginalWorkflowID: id,
			ForkedWorkflowID:   command[2].(string),
			StartStep:          uint(command[3].(float64)),
			QueueName:          queue,
		}))
	case "cancel":
		check(dbos.CancelWorkflow(ctx, id, dbos.WithCancelChildren()))
	case "resume":
		must(dbos.ResumeWorkflow[int](ctx, id, dbos.WithResumeQueue(queue)))
	case "send":
		check(dbos.Send(ctx, id, "now", "go"))
	default:
		log.Fatal("unknown command: ", command)
	}
}

func main() {
	config := dbos.Config{AppName: "sample", DatabaseURL: os.Args[1], DatabaseSchema: os.Args[2]}
	ctx := must(dbos.NewContext(context.Background(), config))
	dbos.RegisterWorkflow(ctx, sample, dbos.WithWorkflowName("sample"))
	dbos.RegisterWorkflow(ctx, child, dbos.WithWorkflowName("child"))
	must(dbos.RegisterQueue(ctx, "served"))
	must(dbos.RegisterQueue(ctx, "parked"))
	dbos.ListenQueues(ctx, "served")
	check(dbos.Launch(ctx))
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var command []any
		check(json.Unmarshal(lines.Bytes(), &command))
		execute(ctx, command)
		fmt.Println("done")
	}
}
