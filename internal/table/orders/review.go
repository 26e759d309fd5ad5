package orders

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
)

// This file tells kvctl whether this program can read the records that kvctl is about to write.

// ServeReviews answers the questions that are waiting. Of several programs, the first one counts.
func ServeReviews(ctx context.Context, n *kv.Node, t *table.Table) error {
	for question, err := range n.Scan(ctx, []byte(t.Keys.Reviews()), kv.Linearizable()) {
		if err != nil {
			return err
		}
		var candidates []format.Candidate
		if json.Unmarshal(question.Value, &candidates) != nil {
			continue // a later release may understand it
		}
		LetOthersAnswer(ctx, n, t)
		findings := []format.Finding{}
		for i, c := range candidates {
			if stale, refusal := review(t, c); stale || refusal != "" {
				findings = append(findings, format.Finding{Candidate: i, Refusal: refusal})
			}
		}
		err = answerReview(ctx, n, t, question.Key, findings)
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	return nil
}

// answerReview stores the findings for the key of a question, and deletes the question. It fails
// with kv.ErrConflict if another program has answered first.
func answerReview(
	ctx context.Context, n *kv.Node, t *table.Table, question []byte, findings []format.Finding,
) error {
	key := t.Keys.Findings(string(question[len(t.Keys.Reviews()):]))
	answer, _ := json.Marshal(findings) // it has only numbers and texts
	if err := n.Set(ctx, key, answer, kv.IfAbsent(), kv.TTL(format.ReviewTTL)); err != nil {
		return err
	}
	return n.Delete(ctx, question)
}

// review reports whether a record lists other keys than its value has, or why this program cannot
// take it. A refusal names no record, because kvctl groups records by it.
func review(t *table.Table, c format.Candidate) (stale bool, refusal string) {
	defer func() { // a panic would end the process
		if p := recover(); p != nil {
			refusal = fmt.Sprintf("it makes a function of the table panic: %.200v", p)
		}
	}()
	if layout, id := format.Locate(c.Key); layout != t.Keys || id == "" {
		return false, format.ErrLayout.Error()
	}
	rec, err := t.Keys.DecodeValue(c.Key, c.Value)
	if err != nil {
		return false, err.Error()
	}
	switch own := t.Options.Version; {
	case rec.Version > own:
		return false, fmt.Sprintf("it has version %d, and the service only %d", rec.Version, own)
	case rec.Version < own && t.Options.Upgrade == nil:
		// The program would decode it as it is, and cannot know whether a field has changed.
		return false, fmt.Sprintf("it has version %d, and the service has version %d and no "+
			"Options.Upgrade", rec.Version, own)
	}
	v := t.NewValue()
	if err := t.Convert(v, rec.Version, rec.Data); err != nil {
		return false, fmt.Sprintf("the service cannot decode it: %.200v", err)
	}
	if t.ID(v).Text != rec.ID {
		return false, "its value has another ID than its key"
	}
	total := 0
	for _, x := range t.Indexes {
		keys := x.KeysOf(v)
		total += x.CountTowardsLimit(keys)
		if total > format.MaxIndexKeys || x.CheckLimits(table.Key{}, keys) != nil {
			return false, "it is beyond the limits of " + x.Title()
		}
		stale = stale || slices.ContainsFunc(rec.Indexed, func(in format.Listing) bool {
			return c.Indexes[in.Number] == x.Declaration().Label() && !in.Marked &&
				!x.MayList(in.Keys, keys)
		})
	}
	if stale && rec.Version < t.Options.Version {
		return false, fmt.Sprintf("the service's Options.Upgrade changes its index keys or "+
			"amounts, and so may not know version %d", rec.Version)
	}
	return stale, ""
}
