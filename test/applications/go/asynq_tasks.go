// Asynq: one server with its default single fetcher runs 600 tasks. Some succeed when they are retried, and some are archived.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"
)

const (
	taskCount   = 600
	workerCount = 8
	queue       = "default"
	pollPeriod  = 50 * time.Millisecond
)

func main() {
	seconds := must(strconv.Atoi(os.Args[2]))
	redis := asynq.RedisClientOpt{Addr: "127.0.0.1:" + os.Args[1], ReadTimeout: time.Duration(seconds) * time.Second}
	client, inspector := asynq.NewClient(redis), asynq.NewInspector(redis)
	fmt.Println("result started with", len(must(inspector.Queues())), "queues")

	for number := range taskCount {
		must(client.Enqueue(asynq.NewTask("deliver", []byte(strconv.Itoa(number))), asynq.MaxRetry(1), asynq.Retention(time.Hour)))
	}
	fmt.Println("result enqueued", must(inspector.GetQueueInfo(queue)).Pending)

	var attempts atomic.Int64
	deliver := func(ctx context.Context, task *asynq.Task) error {
		attempts.Add(1)
		number := must(strconv.Atoi(string(task.Payload())))
		retries, _ := asynq.GetRetryCount(ctx)
		if number%100 == 0 || (number%100 == 1 && retries == 0) {
			return errors.New("undeliverable")
		}
		return nil
	}
	// With the default periods, even Redis would spend most of the time waiting for the retries.
	server := asynq.NewServer(redis, asynq.Config{
		Concurrency:              workerCount,
		TaskCheckInterval:        pollPeriod,
		DelayedTaskCheckInterval: pollPeriod,
		RetryDelayFunc:           func(int, error, *asynq.Task) time.Duration { return 0 },
		LogLevel:                 asynq.ErrorLevel,
	})
	if err := server.Start(asynq.HandlerFunc(deliver)); err != nil {
		log.Fatal(err)
	}
	info := &asynq.QueueInfo{}
	for info.Completed+info.Archived < taskCount {
		time.Sleep(pollPeriod)
		info = must(inspector.GetQueueInfo(queue))
	}
	fmt.Println("result ran", attempts.Load(), "attempts:", info.Completed, "completed,", info.Archived, "archived")
	fmt.Println("result deleted", must(inspector.DeleteAllCompletedTasks(queue)))
	server.Shutdown()
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
