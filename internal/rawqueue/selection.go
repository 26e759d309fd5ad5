package rawqueue

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// Selection is the jobs of a queue that a Filter means. Lists, counts and changes all ask its
// method Match, so they agree.
type Selection struct {
	q      Queue
	f      Filter
	lanes  []Lane
	search search
}

// Select returns the selection of a filter.
func (q Queue) Select(f Filter) Selection {
	return Selection{q: q, f: f, lanes: f.lanes(), search: newSearch(f.Text)}
}

// Queue returns the queue of the selection.
func (s Selection) Queue() Queue { return s.q }

// Match says how well a job fits a selection.
type Match int

// The matches. Without a text to search for, each job of a selection is an ExactMatch.
const (
	NoMatch Match = iota
	PartialMatch
	ExactMatch
)

// Match reports whether a job is in the selection, and how well it has the text.
func (s Selection) Match(j Job) Match {
	switch f := s.f; {
	case !f.HasState(j.State()) || f.Failing && j.Failed == 0 || !s.hasLane(j.ID()):
		return NoMatch
	case f.ErrorGroup != "" && f.ErrorGroup != ErrorGroup(j.Error):
		return NoMatch
	case f.Text == "" || f.TextMode == Literally && j.Contains(f.Text):
		return ExactMatch
	case f.TextMode == Literally:
		return NoMatch
	}
	m := s.search.in(j).Match
	if m == PartialMatch && s.f.TextMode == Exactly {
		return NoMatch
	}
	return m
}

func (s Selection) hasLane(id string) bool {
	return s.lanes == nil || slices.Contains(s.lanes, laneOfID(id))
}

// MatchSeries says how well a periodic job has the text of the selection, if that has one.
func (s Selection) MatchSeries(p Series) Match {
	if s.f.Text == "" {
		return ExactMatch
	}
	return s.search.inSeries(p).Match
}

// Hit returns where a job has the text of the selection.
func (s Selection) Hit(j Job) Hit { return s.search.in(j).located() }

// The next methods are those of Queue, but fail with kv.ErrNotFound unless the transaction finds
// the job in the selection. keep is for the record of a job that they end.

// Retry is Queue.Retry.
func (s Selection) Retry(tx *kv.Tx, id string, keep time.Duration) error {
	if _, err := s.only(s.q.dead(tx, id)); err != nil {
		return err
	}
	return s.q.Retry(tx, id, keep)
}

// Delete is Queue.Delete.
func (s Selection) Delete(tx *kv.Tx, id string, _ time.Duration) error {
	if _, err := s.only(s.q.ended(tx, id)); err != nil {
		return err
	}
	return s.q.Delete(tx, id)
}

// Cancel is Queue.Cancel.
func (s Selection) Cancel(tx *kv.Tx, id string, keep time.Duration) error {
	j, err := s.only(s.q.findWaiting(tx, id))
	if err != nil {
		return err
	}
	return s.q.cancel(tx, j, keep)
}

// RunNow is Queue.RunNow for an operator, who also lets an incompatible job run without its unknown
// fields. That does not hold for a selection of failing jobs: after a rollback, whoever ends their
// backoff does not mean to drop their fields.
func (s Selection) RunNow(tx *kv.Tx, id string, _ time.Duration) error {
	j, err := s.only(s.q.findWaiting(tx, id))
	if err != nil {
		return err
	}
	if j.State() == IsWaiting && j.UnknownFields != "" && !s.f.Failing {
		return s.q.waiveFields(tx, j)
	}
	return s.q.runNow(tx, j)
}

func (s Selection) only(j Job, err error) (Job, error) {
	if err == nil && s.Match(j) == NoMatch {
		err = kv.ErrNotFound
	}
	return j, err
}

// Progress is how far an operator's order has come with its list of jobs. Each of the order's
// transactions stores it, so whoever repeats the order after a failure goes on from there, and
// learns the true number.
type Progress struct {
	Handled int // the first jobs of the list
	Changed int // those of them that were still in the selection
	key     []byte
}

const (
	orders = "a/" // then the ID of the order's first job, and the order's name
	// progressFor outlasts the time for which kvctl repeats an order.
	progressFor = 10 * time.Minute
)

// Progress reads that of an order, whose name must pass IsName.
func (q Queue) Progress(tx *kv.Tx, order, firstJob string) (Progress, error) {
	if !isID(firstJob) {
		firstJob = ""
	}
	p := Progress{key: q.Key(markKey(orders, firstJob) + "/" + order)}
	items, err := tx.GetMany([][]byte{p.key})
	if err != nil {
		return p, err
	}
	handled, changed, _ := strings.Cut(string(items[0].Value), " ")
	p.Handled, _ = strconv.Atoi(handled)
	p.Changed, _ = strconv.Atoi(changed)
	return p, nil
}

// Store writes the progress. It uses the reserve, because cancelling frees a full store.
func (p Progress) Store(tx *kv.Tx) {
	tx.Set(p.key, []byte(strconv.Itoa(p.Handled)+" "+strconv.Itoa(p.Changed)), kv.TTL(progressFor),
		kv.Reserved())
}
