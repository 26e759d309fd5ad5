package jobpage

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// Jobs have no index of their values or errors, so a view reads them. It reads only so much, however
// long its queue is. Even if its time is up, it reads minRead jobs, or follows minMarks marks.
const (
	minRead, maxRead = 1000, rawqueue.MaxCount
	minMarks         = 2 * rowsPerPage
	maxBytes         = 64 << 20
)

// extent is how far a walk has come.
type extent struct {
	Read   int       // jobs, also those outside the selection
	Next   string    // the cursor at which it has stopped, or "" if it has read all
	Oldest time.Time // the earliest end among the finished jobs that it has read
}

// finishedTime is how long a search reads finished jobs, if the others have taken all its time.
const finishedTime = viewTime / 3

// walk calls visit once for each job of an address, until that returns false or the time is up.
func walk(
	ctx context.Context, n *kv.Node, a address, until time.Time,
	visit func(rawqueue.Job, rawqueue.Match) bool,
) (extent, error) {
	w := walker{selection: a.selection(), seen: map[string]bool{}, visit: visit}
	r := n.Reader(ctx)
	if id := strings.TrimSpace(a.Text); id != "" {
		j, err := a.queue().Get(r, id)
		if !errors.Is(err, kv.ErrNotFound) {
			only := func(yield func(rawqueue.Job, error) bool) { yield(j, err) }
			return w.read(source{jobs: only, least: 1}, until)
		}
	}
	if a.Tab() == rawqueue.TabAll {
		return w.readBoth(r, a, until)
	}
	from, err := candidates(ctx, n, a)
	if err != nil {
		return extent{}, err
	}
	return w.read(from, until)
}

// walker is one walk, which may read several sources.
type walker struct {
	selection rawqueue.Selection
	seen      map[string]bool // a job that moves meanwhile may come twice
	visit     func(rawqueue.Job, rawqueue.Match) bool
}

// readBoth reads some of the unfinished jobs and some of the finished ones, so that a backlog of
// either kind does not hide the other. Its cursor has one for each kind, with a blank between them.
// That of the finished jobs is first, because only the other may contain a blank.
func (w walker) readBoth(r kv.Reader, a address, until time.Time) (extent, error) {
	finishedFrom, unfinishedFrom, _ := strings.Cut(a.From, " ")
	unfinished := a
	unfinished.Finished = false
	first, err := w.read(inKeyOrder(r, unfinished.selection(), unfinishedFrom), until)
	if err != nil {
		return extent{}, err
	}
	if least := time.Now().Add(finishedTime); least.After(until) {
		until = least
	}
	e, err := w.read(inKeyOrder(r, w.selection, max(finishedFrom, rawqueue.FirstFinished)), until)
	e.Read += first.Read
	if first.Next != "" || e.Next != "" {
		e.Next = cmp.Or(e.Next, rawqueue.LastCursor) + " " + cmp.Or(first.Next, rawqueue.LastCursor)
	}
	return e, err
}

func (w walker) read(from source, until time.Time) (e extent, _ error) {
	size, more := 0, true
	var last rawqueue.Job
	for j, err := range from.jobs {
		if err != nil {
			return e, err
		}
		late := e.Read >= from.least && e.Read%64 == 0 && time.Now().After(until)
		if !more || late || e.Read == maxRead || size > maxBytes {
			e.Next = from.cursor(last)
			break
		}
		if m := w.selection.Match(j); m != rawqueue.NoMatch && !w.seen[j.ID()] {
			w.seen[j.ID()] = true
			more = w.visit(j, m)
		}
		if j.State().IsFinished() && (e.Oldest.IsZero() || j.Finished.Before(e.Oldest)) {
			e.Oldest = j.Finished
		}
		e.Read++
		size += len(j.Data) + len(j.Error)
		last = j
	}
	return e, nil
}

// source has the jobs that a walk has to read.
type source struct {
	jobs   iter.Seq2[rawqueue.Job, error]
	cursor func(rawqueue.Job) string // returns the cursor behind a job
	least  int                       // that the walk reads, however late it is
}

func candidates(ctx context.Context, n *kv.Node, a address) (source, error) {
	r, s := n.Reader(ctx), a.selection()
	// Each way has its own cursor: a queue key has a slash, and an ID has none.
	byMarks := a.From != "" && !strings.Contains(a.From, "/")
	if a.From == "" && a.Failing && !a.HasState(rawqueue.IsDead) {
		alive, _, err := a.Card(rawqueue.TabAlive).selection().Count(ctx, n)
		if err != nil {
			return source{}, err
		}
		failing, _, err := a.Card(rawqueue.TabFailing).selection().Count(ctx, n)
		if err != nil {
			return source{}, err
		}
		// To follow a mark costs far more than to read a job in a scan. But failing jobs stand
		// behind all that are due, so a scan that stops early might find none.
		byMarks = alive-failing >= minRead
	}
	if byMarks {
		return source{s.FailingCandidates(r, a.From), rawqueue.Job.ID, minMarks}, nil
	}
	return inKeyOrder(r, s, a.From), nil
}

func inKeyOrder(r kv.Reader, s rawqueue.Selection, after string) source {
	queueKey := func(j rawqueue.Job) string { return j.QueueKey }
	return source{s.Candidates(r, after), queueKey, minRead}
}
