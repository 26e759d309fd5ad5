package deploy

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/steps"
)

// This file finds out what the other running builds think of an index in which a stored record
// contradicts a starting build. A rival is another running build that declares the index.
//
// Functions cannot be compared, and the record alone does not tell who has changed: an older build
// may have written it. So a new build publishes the record's ID and a hash of the keys that it
// would give it. Each rival runs its own function on the record at its next look, and answers. A
// rival that is dead never answers, and leaves the roster after SilenceLimit. A rival that renews
// its entry without answering, as v0.9 does, counts as disagreeing after answerLimit.

const (
	// answerLimit is how long a live rival has to answer. It covers two of its looks.
	answerLimit = 2 * LookEvery
	// questionLife is how long a question stays stored. It outlasts the wait for a dead rival.
	questionLife = 2 * SilenceLimit
)

// verdict is what the rivals for one index have said.
type verdict struct {
	// opponents has the rivals that have not agreed.
	opponents []rosterEntry
	// isEndorsed says that an accepted build has agreed. The agreement of a build that is itself
	// new does not count here, or two programs of one commit would admit each other.
	isEndorsed bool
	// hasMute says that one of the opponents has given no answer.
	hasMute bool
}

// rivalsFor returns the rivals for an index. A restart beside hosts of its own build counts those
// too, because their check does the repair.
func (s *startup) rivalsFor(index string, r roster) (rivals []rosterEntry) {
	site := format.SiteOf(s.n)
	for _, p := range site.Running(r) {
		runsElsewhere := !slices.Equal(p.Nodes, []string{site.ID})
		startsWithUs := s.isNew && p.Build().Is(s.entry.Build())
		if runsElsewhere && !startsWithUs && p.Build().Declares(index) {
			rivals = append(rivals, p)
		}
	}
	return rivals
}

// awaitVerdicts returns a verdict for each question. A new build waits until the rivals have
// answered or have timed out. A build that has started before neither asks nor waits, because a
// rollback must start at once.
func (s *startup) awaitVerdicts(
	ctx context.Context, questions []format.Question,
) ([]verdict, error) {
	met := meetings{}
	for isFirst := true; ; isFirst = false {
		current, stored, err := s.ask(ctx, questions, isFirst)
		if err != nil {
			return nil, err
		}
		var verdicts []verdict
		var awaited []string // the hosts whose answer may still come
		for _, q := range questions {
			v, mute := s.tally(q, current, stored)
			verdicts = append(verdicts, v)
			for _, p := range mute {
				if met.isAwaited(p) {
					awaited = union(awaited, p.Nodes...)
				}
			}
		}
		if awaited == nil || !s.isNew {
			return verdicts, nil
		}
		if isFirst {
			hook.NodeOf(s.n).Logger().Warn("an index has other keys, and the start waits to see "+
				"whether the other builds that declare it still run, and whether they agree",
				"table", s.Name, "index", questions[0].Index, "hosts", awaited,
				"limit", SilenceLimit)
			s.enterOtherRosters(ctx)
		}
		if !steps.Sleep(ctx, SweepRest) {
			return nil, fmt.Errorf("%s has other keys, and another build that declares it may "+
				"still run on %q: %w", s.IndexNamed(questions[0].Index).Title(), awaited, ctx.Err())
		}
	}
}

// meetings remembers when a start first saw each rival, by the hash of the rival's executable.
type meetings map[string]meeting

type meeting struct {
	since clock.Stopwatch
	seen  time.Time // the last renewal of the rival's entry at that time
}

// isAwaited reports whether a rival that has not answered may still do so, or may be dead.
func (all meetings) isAwaited(p rosterEntry) bool {
	first, hasMet := all[p.Executable]
	if !hasMet {
		all[p.Executable] = meeting{clock.Start(), p.Seen}
		return true
	}
	return first.since.Elapsed() < answerLimit || !p.Seen.After(first.seen)
}

// tally returns the verdict on a question so far, and the rivals whose answers could change it.
func (s *startup) tally(
	q format.Question, r roster, stored format.Questions,
) (v verdict, mute []rosterEntry) {
	var answers map[string]format.Opinion
	if asked := stored.Find(q); asked != nil && s.isNew {
		answers = asked.Answers
	}
	for _, p := range s.rivalsFor(q.Index, r) {
		answer, hasAnswered := answers[p.Executable]
		if answer.Agrees {
			v.isEndorsed = v.isEndorsed || answer.Accepted
			continue
		}
		v.opponents = append(v.opponents, p)
		if !hasAnswered {
			mute = append(mute, p)
		}
	}
	v.hasMute = mute != nil
	if v.isEndorsed {
		return v, nil
	}
	return v, mute
}

// ask takes the programs that have timed out from the roster. In a new build, it also stores those
// of the questions that have a rival to answer them. It returns the roster and all questions.
//
// The first call discards the objections that an earlier start has received, because their builds
// may have been stopped since.
func (s *startup) ask(
	ctx context.Context, questions []format.Question, isFirst bool,
) (r roster, stored format.Questions, _ error) {
	err := steps.Transact(ctx, s.n, func(tx *kv.Tx) error {
		if err := editNotesIn(tx, s.n, s.Table, func(all *notes) { r = all.roster }); err != nil {
			return err
		}
		return editQuestions(tx, s.Table, func(all *format.Questions) {
			for _, q := range questions {
				if !s.isNew || s.rivalsFor(q.Index, r) == nil {
					continue
				}
				q.Asked = tx.Now().UTC()
				if asked := all.Find(q); asked == nil {
					*all = append(*all, q)
				} else if isFirst {
					asked.Asked = q.Asked
					maps.DeleteFunc(asked.Answers,
						func(_ string, answer format.Opinion) bool { return !answer.Agrees })
				}
			}
			stored = *all
		})
	})
	return r, stored, unlessFull(err)
}

// editQuestions lets edit change the table's questions, of which it leaves out the old ones.
func editQuestions(tx *kv.Tx, t *table.Table, edit func(*format.Questions)) error {
	it, err := table.LookUp(tx, t.Keys.Questions())
	if err != nil {
		return err
	}
	all := slices.DeleteFunc(format.DecodeQuestions(it.Value),
		func(q format.Question) bool { return tx.Now().Sub(q.Asked) > questionLife })
	before := all.Encode()
	edit(&all)
	if value := all.Encode(); !bytes.Equal(value, before) {
		tx.Set(t.Keys.Questions(), value, kv.TTL(questionLife), kv.Reserved())
	}
	return nil
}

// answerQuestions stores this build's answer to each question about an index that it declares. A
// failure is only logged, because the next look answers again.
func (s *startup) answerQuestions(ctx context.Context, isAccepted bool) {
	ctx, cancel := context.WithTimeout(ctx, steps.LeaseTime)
	defer cancel()
	s.logWork(ctx, "answer a starting build", s.storeAnswers(ctx, isAccepted))
}

// storeAnswers reads the records outside of its transaction, so that it does not conflict with
// their writers.
func (s *startup) storeAnswers(ctx context.Context, isAccepted bool) error {
	r := s.n.Reader(ctx, kv.Linearizable())
	it, err := table.LookUp(r, s.Keys.Questions())
	if err != nil {
		return err
	}
	for _, q := range format.DecodeQuestions(it.Value) {
		if s.IndexNamed(q.Index) == nil {
			continue
		}
		agrees, err := s.agreesWith(r, q)
		if err != nil {
			return err
		}
		answer := format.Opinion{Agrees: agrees, Accepted: isAccepted}
		err = s.n.Transact(ctx, func(tx *kv.Tx) error {
			return editQuestions(tx, s.Table, func(all *format.Questions) {
				asked := all.Find(q)
				if asked == nil {
					return
				}
				if asked.Answers == nil {
					asked.Answers = map[string]format.Opinion{}
				}
				asked.Answers[s.entry.Executable] = answer
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// newQuestion returns the question whether other builds give a record some keys in an index.
func newQuestion(x *table.Index, rec *format.Record, keys []string) format.Question {
	return format.Question{
		Index: x.Name,
		ID:    []byte(rec.ID),
		Value: format.HashOf(string(rec.Data)),
		Keys:  format.HashOf(keys...),
	}
}

// agreesWith reports whether this build gives the record of a question the keys that it asks about.
// The record may have been written since, and any function may give those keys to its new value.
// So a record with another value counts only if it still lists other keys.
func (s *startup) agreesWith(r kv.Reader, q format.Question) (bool, error) {
	rec, err := s.Read(r, table.Key{Text: string(q.ID)}, new(format.Record))
	if err != nil || rec == nil {
		return false, err
	}
	stored, err := s.ReadStoredIndex(r, q.Index)
	if err != nil {
		return false, err
	}
	x := s.IndexNamed(q.Index)
	keys, err := keysOfRecord(x, rec)
	if err != nil { // a build that cannot index the record has no keys to agree on
		return false, nil
	}
	own := newQuestion(x, rec, keys)
	in := rec.In(stored.Number)
	listsOthers := in != nil && !in.Marked && !x.MayList(in.Keys, keys)
	return own.Keys == q.Keys && (own.Value == q.Value || listsOthers), nil
}

// keysOfRecord returns the keys that the function of an index gives a stored record.
func keysOfRecord(x *table.Index, rec *format.Record) (_ []string, err error) {
	defer x.Table.RecoverForRecord(rec, &err)
	v, err := x.Table.Decode(rec)
	if err != nil {
		return nil, err
	}
	return x.KeysOf(v), nil
}
