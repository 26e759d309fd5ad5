package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hessonite/kv/internal/bench/member"
	"github.com/nats-io/nats.go/jetstream"
)

// natsJobs is the name of a work queue with three replicas, of its subject and of its consumer.
const natsJobs = "jobs"

func (s *natsStore) PutJob(ctx context.Context, j member.Job) error {
	data, err := json.Marshal(j)
	if err == nil {
		_, err = s.js.Publish(ctx, natsJobs, data)
	}
	return err
}

// StartWorkers pulls as many jobs ahead as the other stores have workers. It does not wait for its
// acknowledgements to be confirmed.
func (s *natsStore) StartWorkers(f func(member.Job)) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var consumer jetstream.Consumer
	if err := member.Await(ctx, func() (err error) {
		consumer, err = s.js.Consumer(ctx, natsJobs, natsJobs)
		return err
	}); err != nil {
		return err
	}
	_, err := consumer.Consume(func(m jetstream.Msg) {
		var j member.Job
		if json.Unmarshal(m.Data(), &j) == nil {
			f(j)
			_ = m.Ack() // or the job comes again
		}
	}, jetstream.PullMaxMessages(member.Workers))
	return err
}

func (s *natsStore) createQueue(ctx context.Context) error {
	stream, err := s.js.CreateStream(ctx, jetstream.StreamConfig{Name: natsJobs,
		Replicas: member.Hosts, Retention: jetstream.WorkQueuePolicy})
	if err == nil {
		_, err = stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: natsJobs})
	}
	return err
}
