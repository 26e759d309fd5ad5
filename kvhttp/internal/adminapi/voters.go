package adminapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// This file checks the orders for the coordinator: its voters and its feature level.

// voterSet is a consensus.Coordinator. Importing that would bring Raft to every user of a page.
type voterSet interface {
	cluster.QuorumReporter
	AddVoterAt(ctx context.Context, id, addr string) error
	RemoveVoter(ctx context.Context, id string) error
}

var errNoVoters = errors.New("the coordinator of this node has no voters")

func (o *order) showVoters(context.Context) error {
	q := o.found.Quorum
	if q == nil {
		return errNoVoters
	}
	o.say("%d of %d voters vote, and a majority is %d. Leader: %s. Term: %d.",
		q.Voting, len(q.Voters), q.Needed, words.PlainName(cmp.Or(q.Leader, "none")), q.Term)
	rows := [][]string{{"VOTER", "ADDRESS", "LOG", "STATE"}}
	for _, v := range q.Voters {
		rows = append(rows, []string{v.ID, v.Addr, words.Number(v.LogEnd), v.Text})
	}
	o.noteTable(rows)
	return nil
}

func (o *order) noteTable(rows [][]string) {
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for _, cell := range row {
			fmt.Fprint(table, "\t", words.PlainName(cell))
		}
		fmt.Fprintln(table)
	}
	_ = table.Flush() // a Builder does not fail
	for line := range strings.Lines(b.String()) {
		o.note("%s", strings.TrimRight(line, " \n"))
	}
}

func (o *order) isVoter(id string) bool {
	q := o.found.Quorum
	return q != nil &&
		slices.ContainsFunc(q.Voters, func(v report.ClusterVoter) bool { return v.ID == id })
}

// otherVoters returns the voters without the order's target.
func (o *order) otherVoters(ctx context.Context) (voterSet, cluster.Quorum, error) {
	c, ok := o.node.Coordinator().(voterSet)
	if !ok {
		return nil, cluster.Quorum{}, errNoVoters
	}
	q, err := c.Quorum(ctx)
	q.Voters = slices.DeleteFunc(slices.Clone(q.Voters),
		func(v cluster.Voter) bool { return v.ID == o.Target })
	return c, q, err
}

func (o *order) addVoter(ctx context.Context) error {
	c, q, err := o.otherVoters(ctx)
	if err != nil {
		return err
	}
	var decided uint64
	for _, v := range q.Voters {
		if v.Addr == o.Value {
			return fmt.Errorf("%s is the address of voter %s", words.PlainName(v.Addr),
				words.PlainName(v.ID))
		}
		if v.ID == q.Leader {
			decided = v.Last
		}
	}
	o.warn("%s at %s counts for the majority at once. Stop no voter until it has caught up.",
		words.PlainName(o.Target), words.PlainName(o.Value))
	q.Voters = append(q.Voters, cluster.Voter{ID: o.Target, Votes: true})
	o.does(func(ctx context.Context) error {
		err := untilDecided(ctx, func() error { return c.AddVoterAt(ctx, o.Target, o.Value) })
		if err != nil {
			return err
		}
		return waitForVote(ctx, c, o.Target, decided)
	}, "%s votes, and has caught up.", words.PlainName(o.Target))
	return o.checkMajority(q)
}

func waitForVote(ctx context.Context, c voterSet, id string, decided uint64) error {
	caughtUp := func(v cluster.Voter) bool {
		return v.ID == id && v.Votes && v.Last >= decided
	}
	for {
		q, err := c.Quorum(ctx)
		if slices.ContainsFunc(q.Voters, caughtUp) {
			return nil
		}
		if err = cmp.Or(err, orderPause(ctx)); err != nil {
			return fmt.Errorf("%s was added, and has not caught up: %w", words.PlainName(id), err)
		}
	}
}

func (o *order) removeVoter(ctx context.Context) error {
	c, q, err := o.otherVoters(ctx)
	switch {
	case err != nil:
		return err
	case !o.isVoter(o.Target):
		return fmt.Errorf("%q is no voter; `kvctl voters` lists them", o.Target)
	case len(q.Voters) == 0:
		return fmt.Errorf("%s is the last voter", words.PlainName(o.Target))
	}
	o.warn("%s will lose its vote. Its node and its data stay.", words.PlainName(o.Target))
	o.does(func(ctx context.Context) error {
		return untilDecided(ctx, func() error { return c.RemoveVoter(ctx, o.Target) })
	}, "%s is no voter any more. Take it out of the list of peers on all hosts.",
		words.PlainName(o.Target))
	return o.checkMajority(q)
}

// checkMajority describes the voters as the order would leave them. It refuses if they could decide
// nothing, because they could not undo the order either.
func (o *order) checkMajority(after cluster.Quorum) error {
	var ids, silent []string
	for _, v := range after.Voters {
		if v.Joining {
			continue
		}
		ids = append(ids, v.ID)
		if !v.Votes {
			silent = append(silent, v.ID)
		}
	}
	needed := len(ids)/2 + 1
	spare := len(ids) - len(silent) - needed
	if spare < 0 {
		return admin.Errorf(admin.Passing, "that would leave no majority; first bring back or "+
			"remove the voters that do not vote: %s", idList(silent))
	}
	o.say("The voters are then %s, and a majority is %d.", idList(ids), needed)
	if len(silent) > 0 {
		o.say("Not voting now: %s.", idList(silent))
	}
	if spare == 0 {
		o.say("If ONE MORE voter fails, the whole cluster stops.")
	}
	if o.view.Placement.Copies != 0 {
		o.say("The hosts keep as many votes as there are peers, and may undo this. " +
			"`kvctl drain` moves a vote for good.")
	}
	return nil
}

// untilDecided repeats a call that does no harm twice, while its outcome is unknown.
func untilDecided(ctx context.Context, call func() error) error {
	first := call()
	err := first
	for errors.Is(err, cluster.ErrUnavailable) && orderPause(ctx) == nil {
		if err = call(); err != nil && !errors.Is(err, cluster.ErrUnavailable) {
			return errors.Join(first, err) // a refusal does not tell what became of the first call
		}
	}
	return err
}

func orderPause(ctx context.Context) error {
	select {
	case <-time.After(100 * time.Millisecond):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (o *order) showLevel(context.Context) error {
	o.say("The feature level is %d. The release of %s knows levels up to %d.",
		o.found.Level, o.id, cluster.MaxLevel)
	return nil
}

func (o *order) raiseLevel(context.Context) error {
	c := cluster.SetLevel{Level: cluster.MaxLevel}
	if o.Value != "max" {
		n, err := strconv.ParseUint(o.Value, 10, 32)
		if c.Level = uint32(n); err != nil || c.Level > cluster.MaxLevel {
			return fmt.Errorf("the release of %s knows levels up to %d, and not %q",
				o.id, cluster.MaxLevel, o.Value)
		}
	}
	if c.Level == o.view.Level {
		o.say("The feature level is %d already.", c.Level)
		return nil
	}
	o.warn("The feature level rises from %d to %d, and NEVER GOES DOWN. After that no host may "+
		"start a release that does not know it.", o.view.Level, c.Level)
	o.does(o.proposes(c), "The feature level is %d.", c.Level)
	_, err := o.view.Apply(c)
	return err
}
