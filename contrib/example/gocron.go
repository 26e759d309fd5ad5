package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/kvgocron"
)

// withLocker runs a job each second, on the host whose timer fires first.
func withLocker(h host) (stop func() error, _ error) {
	locker := kvgocron.NewLocker(h.Node(), "shop", 500*time.Millisecond)
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	if err != nil {
		return nil, err
	}
	return s.Shutdown, countEachSecond(h, s, "locker")
}

// withElector runs a job each second, on the host that leads.
func withElector(h host) (stop func() error, _ error) {
	elector := kvgocron.NewElector(h.Node(), "shop")
	s, err := gocron.NewScheduler(gocron.WithDistributedElector(elector))
	if err == nil {
		err = countEachSecond(h, s, "elector")
	}
	if err != nil {
		return nil, errors.Join(err, elector.Close())
	}
	return func() error { return errors.Join(s.Shutdown(), elector.Close()) }, nil
}

// countEachSecond starts a scheduler with a job that counts its runs. After an error the scheduler
// is shut down.
func countEachSecond(h host, s gocron.Scheduler, name string) error {
	count := gocron.NewTask(func(ctx context.Context) error {
		_, err := h.Node().Add(ctx, []byte("runs/"+name), 1)
		return err
	})
	_, err := s.NewJob(gocron.CronJob("* * * * * *", true), count, gocron.WithName(name))
	if err != nil {
		return errors.Join(err, s.Shutdown())
	}
	s.Start()
	return nil
}

// showRuns says how often each job has run.
func showRuns(h host) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		for it, err := range h.Node().Scan(r.Context(), []byte("runs/"), kv.Sorted()) {
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
			fmt.Fprintf(w, "%s %s\n", it.Key, it.Value)
		}
	}
}
