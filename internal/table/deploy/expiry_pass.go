package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file runs the pass Expires.N. It gives each record of a lower rank the function's time, but
// at least table.ExpiryGrace if that shortens it, and the declaration's rank.
//
// The pass is due while the schema says that a record may have a lower rank. Its first transaction
// sets Ranks.Raising, and its last one makes that the lowest rank. A write with a lower rank clears
// Raising, and so the pass runs once more. It needs no markers, and meeting a record twice does no
// harm. Each batch reads the roster and the position, so it conflicts with the arrival of a program
// and with the batch of another process.

// expiryPass runs the pass of one accepted start.
type expiryPass struct {
	*startup
	site format.Site
	log  hclog.Logger

	size    int           // of the next batch
	backoff time.Duration // the last pause after a failure; 0 after a success
	counted int64         // the records of the table; 0 until they are counted for this pass
	current []byte        // the key of the record at which the batch has failed, or nil
	logged  string        // the last wait or error in the log
}

// startExpiryPass runs the pass whenever it is due, until superseded ends.
func (s *startup) startExpiryPass(superseded context.Context) {
	log := hook.NodeOf(s.n).Logger()
	p := &expiryPass{
		startup: s,
		site:    format.SiteOf(s.n),
		log:     log.With("table", s.Name, "migration", format.ExpiresName(s.Rank())),
		size:    steps.Size,
	}
	s.n.Go(func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stop := context.AfterFunc(superseded, cancel)
		defer stop()
		for ctx.Err() == nil {
			rest, err := p.step(ctx)
			if err != nil && ctx.Err() == nil {
				rest = p.handleFailure(ctx, err)
			}
			steps.Sleep(ctx, rest)
		}
	})
}

// step begins the pass or makes a batch, if this process may. It returns how long to rest.
func (p *expiryPass) step(ctx context.Context) (rest time.Duration, _ error) {
	ctx, cancel := context.WithTimeout(ctx, batchLimit)
	defer cancel()
	p.current = nil
	began := clock.Start()
	r := p.n.Reader(ctx, kv.Linearizable())
	state, err := p.Keys.ReadExpiryState(r)
	if err != nil {
		return 0, err
	}
	if !state.Ranks.IsDue(p.Rank()) {
		return LookEvery, nil
	}
	wait, err := p.obstacle(r, state)
	if err != nil {
		return 0, err
	}
	if wait.For == format.WaitsForLevel && raiseLevel(ctx, p.n, p.title()) {
		return 0, nil
	}
	if wait.For != "" {
		p.logWait(wait)
		return MigrationPoll, nil
	}
	pass := state.Pass
	if !pass.IsUnderWay(p.Rank()) {
		return 0, p.begin(ctx, state)
	}
	// A process that fails keeps no turn, because another one may run a release that mends it.
	if pass.Host != p.site.ID && pass.Error == "" && p.n.Now().Sub(pass.At).Abs() < turnLength {
		return MigrationPoll, nil
	}
	isOver, err := p.runBatch(ctx, state, began)
	if err != nil {
		return 0, err
	}
	p.backoff = 0
	p.size = min(p.size+p.size/8+1, steps.Size)
	if isOver {
		return LookEvery, nil
	}
	rest = min(steps.HalfSpeed.RestAfter(began), MigrationPoll)
	if p.counted == 0 && pass.Expected == 0 {
		count, _ := p.n.Count(ctx, []byte(p.Keys.Records())) // only the estimate needs it
		p.counted = int64(max(count, 1))
	}
	return rest, nil
}

func (p *expiryPass) title() string {
	return fmt.Sprintf("the migration %s of the table %s", format.ExpiresName(p.Rank()), p.Name)
}

// obstacle returns what the pass waits for. The declaration's migrations come first, because they
// may fill in what Options.Expires reads.
func (p *expiryPass) obstacle(r kv.Reader, state format.ExpiryState) (format.Wait, error) {
	if wait := p.site.ExpiryObstacle(state, p.Rank()); wait.For != "" {
		return wait, nil
	}
	if len(p.toRun) == 0 {
		return format.Wait{}, nil
	}
	all, _, err := ReadMigrations(r, p.Table)
	if err != nil {
		return format.Wait{}, err
	}
	return p.Keys.WaitOfExpiryPass(all, p.entry), nil
}

// transact calls f in a transaction, if the pass still is where it was, and may go on. It stores
// the progress that f leaves.
func (p *expiryPass) transact(
	ctx context.Context, from format.ExpiryState, f func(*kv.Tx, *format.ExpiryPass) error,
) error {
	return p.n.Transact(ctx, func(tx *kv.Tx) error {
		state, err := p.Keys.ReadExpiryState(tx)
		if err != nil {
			return err
		}
		pass := state.Pass
		hasMoved := pass.Rank != from.Pass.Rank || pass.IsOver != from.Pass.IsOver ||
			!pass.At.Equal(from.Pass.At) || !bytes.Equal(pass.After, from.Pass.After)
		mayRun := state.Ranks.IsDue(p.Rank()) && p.site.ExpiryObstacle(state, p.Rank()).For == ""
		if hasMoved || !mayRun {
			return nil
		}
		pass.Error, pass.Record = "", nil
		if err := f(tx, &pass); err != nil {
			return err
		}
		pass.Host = p.site.ID
		pass.At = tx.Now().UTC()
		p.Keys.WriteExpiryPass(tx, pass)
		return nil
	})
}

// begin starts a pass at the first record.
func (p *expiryPass) begin(ctx context.Context, from format.ExpiryState) error {
	p.counted = 0
	return p.transact(ctx, from, func(tx *kv.Tx, pass *format.ExpiryPass) error {
		*pass = format.ExpiryPass{Rank: p.Rank()}
		pass.Name = format.ExpiresName(p.Rank())
		return p.Keys.EditRanks(tx, func(r *format.Ranks) { r.Raising = p.Rank() })
	})
}

// runBatch passes the next records, and reports whether they were the last.
func (p *expiryPass) runBatch(
	ctx context.Context, from format.ExpiryState, began clock.Stopwatch,
) (isOver bool, _ error) {
	// A scan in the transaction would conflict with each insert in its range.
	keys, err := steps.NextKeys(ctx, p.n, p.Keys.Records(), string(from.Pass.After))
	if err != nil {
		return false, err
	}
	isRest := len(keys) < steps.Size
	ids := steps.IDsOf(keys[:min(len(keys), p.size)])
	var after format.ExpiryPass
	err = p.transact(ctx, from, func(tx *kv.Tx, pass *format.ExpiryPass) error {
		passed, err := p.applyToSome(tx, ids)
		if err != nil {
			return err
		}
		if passed > 0 {
			pass.After = []byte(keys[passed-1])
		}
		pass.Records += int64(passed)
		pass.Expected = max(pass.Expected, p.counted)
		pass.Worked += 2 * began.Elapsed() // with the rest that follows
		pass.IsOver = isRest && passed == len(keys)
		after = *pass
		if !pass.IsOver {
			return nil
		}
		pass.After = nil
		return p.Keys.EditRanks(tx, func(r *format.Ranks) {
			if r.Raising == p.Rank() {
				r.Lowest, r.Raising = r.Raising, 0
			}
		})
	})
	if err != nil {
		return false, err
	}
	if after.IsOver {
		p.logged = ""
		p.log.Info("a migration is done", "records", after.Records)
	} else if p.isNews("running") {
		p.log.Info("a migration is running", "records", after.Records)
	}
	return after.IsOver, nil
}

// applyToSome applies the function to the records of some IDs, and returns how many it has passed.
func (p *expiryPass) applyToSome(tx *kv.Tx, ids []table.Key) (int, error) {
	if len(ids) == 0 {
		return 0, nil
	}
	return steps.Visit(tx, p.Table, ids, func(s format.Schema, old *format.Record) error {
		err := p.apply(tx, s, old)
		if err != nil {
			p.current = p.Keys.Record(old.ID)
		}
		return err
	})
}

// apply gives a record of a lower rank the declaration's expiry and rank. One about which the
// function says nothing keeps its expiry, and only gets the rank.
func (p *expiryPass) apply(tx *kv.Tx, s format.Schema, old *format.Record) error {
	if s.Ranks.Of(old) >= p.Rank() {
		return nil
	}
	next := *old
	next.Rank, next.HasRank = p.Rank(), true
	if old.Version <= p.Options.Version {
		if want, ok := p.ExpiryOfRecord(old); ok {
			next.Expires = table.WithGrace(tx, old.Expires, want)
		}
	}
	if table.IsLater(old.Expires, next.Expires) {
		if err := p.CheckChildless(tx, s, table.Key{Text: old.ID}); err != nil {
			return err
		}
	}
	err := p.Maintain(tx, s, old, &next)
	if errors.Is(err, table.ErrTaken) { // the check reports it, and it must not hold up the others
		next.Expires = old.Expires
		return p.Maintain(tx, s, old, &next)
	}
	return err
}

// handleFailure halves the batch, reports the error, and returns how long to pause. Halving makes a
// batch fit into a transaction, or commits the records before the one that fails.
func (p *expiryPass) handleFailure(ctx context.Context, cause error) time.Duration {
	isOfRecord := p.current != nil && steps.IsFinal(cause)
	wasAlone := p.size == 1
	p.size = max(p.size/2, 1)
	if !wasAlone && (isOfRecord || errors.Is(cause, kv.ErrTooLarge)) {
		return 0
	}
	p.backoff = min(max(2*p.backoff, steps.Pause), retryLimit)
	if steps.IsTransient(cause) && p.backoff < retryLimit { // a failover is no news
		return p.backoff
	}
	var record []byte
	if isOfRecord {
		record = p.current
	}
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	state, err := p.Keys.ReadExpiryState(p.n.Reader(ctx))
	if err != nil || !state.Ranks.IsDue(p.Rank()) { // the looks report a store that fails
		return p.backoff
	}
	text := cause.Error()
	if p.isNews(string(record) + text) {
		p.log.Error("a migration fails, and is tried again", "record", string(record), "error", cause)
	}
	if state.Pass.IsUnderWay(p.Rank()) {
		// The log has the error, and the next failure brings another try to store it.
		_ = p.transact(ctx, state, func(_ *kv.Tx, pass *format.ExpiryPass) error {
			pass.Error = strings.ToValidUTF8(text[:min(len(text), maxErrorText)], "?")
			pass.Record = record
			return nil
		})
	}
	return p.backoff
}

// isNews reports whether the log does not yet end with a state of the pass, and notes that it will.
func (p *expiryPass) isNews(state string) bool {
	isNew := state != p.logged
	p.logged = state
	return isNew
}

// logWait says why the pass does not go on, once for each reason.
func (p *expiryPass) logWait(wait format.Wait) {
	if !p.isNews(fmt.Sprint(wait)) {
		return
	}
	switch wait.For {
	case format.WaitsForProgram:
		p.log.Info("a migration waits for the end of a program with another Options.ExpiresVersion",
			"hosts", wait.Hosts)
	case format.WaitsForLevel:
		p.log.Warn("a migration waits for the feature level to rise; once no host needs to go " +
			"back to the release before, run `kvctl level max`")
	default:
		p.log.Info("a migration waits for another one", "behind", wait.Migration)
	}
}
