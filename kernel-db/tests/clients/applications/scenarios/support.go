// What the Go scenarios share. Each use_NAME.go is built with this file into a program of its own.

package main

import (
	"context"
	"fmt"
	"os"
	"reflect"
	"time"
)

var (
	databaseURL = os.Getenv("DATABASE_URL")
	ctx         = context.Background()
)

const deadline = 10 * time.Minute

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal[T any](actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("got %+v, expected %+v", actual, expected))
	}
}

func waitFor(condition func() bool) {
	for start := time.Now(); !condition(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > deadline {
			panic(fmt.Sprint("not reached in ", deadline))
		}
	}
}
