package wait

import "time"

// Job is a call that may never return, because it waits for a disk that hangs. Its caller may give
// it up. The goroutine then ends by itself when the disk answers.
type Job struct {
	done chan struct{}
	err  error
}

// Start calls f in a goroutine.
func Start(f func() error) *Job {
	j := &Job{done: make(chan struct{})}
	go func() {
		defer close(j.done)
		j.err = f()
	}()
	return j
}

// Ends reports whether the job ends within d.
func (j *Job) Ends(d time.Duration) bool {
	select {
	case <-j.done:
		return true
	default:
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-j.done:
		return true
	case <-t.C:
		return false
	}
}

// looks is how often in its limit Advances asks for the steps.
const looks = 20

// Advances waits for the job as long as the number of steps changes. It returns false when that has
// stood still for limit, which is asked anew each time, so that it may stretch.
func (j *Job) Advances(limit func() time.Duration, steps func() uint64) bool {
	for seen, since := steps(), time.Now(); !j.Ends(limit() / looks); {
		if now := steps(); now != seen {
			seen, since = now, time.Now()
		} else if time.Since(since) >= limit() {
			return false
		}
	}
	return true
}

// Err returns the error of a job that has ended.
func (j *Job) Err() error {
	<-j.done
	return j.err
}

// GiveUp returns err, with the job attached for ForGivenUp.
func (j *Job) GiveUp(err error) error { return givenUp{err, j} }

type givenUp struct {
	error
	job *Job
}

func (g givenUp) Unwrap() error { return g.error }

// ForGivenUp waits for all jobs that err reports as given up. A test does that once it has let the
// disk answer, before it uses the directory again.
func ForGivenUp(err error) {
	switch e := err.(type) { //nolint:errorlint // it walks the whole tree
	case givenUp:
		ForGivenUp(e.job.Err())
	case interface{ Unwrap() error }:
		ForGivenUp(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, err := range e.Unwrap() {
			ForGivenUp(err)
		}
	}
}
