package member

import (
	"context"
	"encoding/base64"
	"sync"
	"time"
)

// Workers is how many jobs each host may run at a time.
const Workers = 32

// Job does nothing but note when it starts.
type Job struct {
	Put  time.Time // just before the call that commits it
	Text string
	// Tenant counts from 1. A store with lanes puts the job into that of its tenant.
	Tenant int `json:",omitempty"`
}

// Queue is a Store that runs jobs.
type Queue interface {
	// PutJob commits one job.
	PutJob(ctx context.Context, j Job) error
	// StartWorkers calls f for this host's share of the jobs, until the process ends.
	StartWorkers(f func(Job)) error
}

// jobs notes those that start on this host.
type jobs struct {
	working bool

	mu     sync.Mutex
	report *Report   // nil while nothing is measured
	last   time.Time // when the latest one has started
	late   int       // jobs that have started while nothing was measured
}

func (j *jobs) start(job Job) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.last = time.Now()
	if j.report != nil {
		j.report.Calls++
		j.report.note(j.last.Sub(job.Put))
	} else {
		j.late++
	}
}

// measure makes r count the jobs from now on, and returns when the latest one has started.
func (j *jobs) measure(r *Report) time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.report = r
	return j.last
}

// counted is how many jobs have started since measure got a report.
func (j *jobs) counted() int {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.report.Calls
}

// takeLate returns how many jobs no report has counted since its last call.
func (j *jobs) takeLate() (late int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	late, j.late = j.late, 0
	return late
}

// runJobs reports the jobs that start while the clients put them, and how long each has waited. It
// returns when the backlog is gone too.
func (s *service) runJobs(o Order) (Report, error) {
	if !s.jobs.working {
		if err := s.store.(Queue).StartWorkers(s.jobs.start); err != nil {
			return Report{}, err
		}
		s.jobs.working = true
		time.Sleep(time.Second) // so the workers of all hosts are there
	}
	started := Report{Latencies: map[time.Duration]int{}}
	s.jobs.measure(&started)
	put, err := s.drive(o)
	// A very short order may end before the first job starts, which would give no rate at all.
	for err == nil && s.jobs.counted() == 0 && put.Took < patience {
		var more Report
		more, err = s.drive(o)
		more.Took += put.Took
		put.Add(more)
	}
	for last := time.Now(); time.Since(last) < time.Second; time.Sleep(100 * time.Millisecond) {
		last = s.jobs.measure(nil)
	}
	started.Took = put.Took
	started.Errors = put.Errors
	started.Error = put.Error
	started.Late = s.jobs.takeLate()
	return started, err
}

// putJob rests after each job if the order is paced, for a random time so that hosts do not fall
// into step.
func (c *client) putJob(ctx context.Context, o Order) error {
	j := Job{Text: base64.StdEncoding.EncodeToString(c.value())}
	if o.Keys > 1 {
		j.Tenant = 1 + c.rnd.IntN(o.Keys)
	}
	j.Put = time.Now()
	err := c.store.(Queue).PutJob(ctx, j)
	if o.Paced {
		time.Sleep(time.Duration(10+c.rnd.IntN(20)) * time.Millisecond)
	}
	return err
}
