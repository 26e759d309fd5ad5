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
	base := t.Keys.Reviews()
	for question, err := range n.Scan(ctx, []byte(base), kv.Linearizable()) {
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
		answer, _ := json.Marshal(findings) // it has only numbers and texts
		err = n.Set(ctx, t.Keys.Findings(string(question.Key[len(base):])), answer, kv.IfAbsent(),
			kv.TTL(format.ReviewTTL))
		if err == nil {
			err = n.Delete(ctx, question.Key)
		}
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
	return nil
}

// review reports whether a record lists other keys than its value has, or why this program cannot
// take it. A refusal names no record, because kvctl groups records by it.
func review(t *table.Table, c format.Candidate) (stale bool, refusal string) {
	defer func() { // it would end the process
		if p := recover(); p != nil {
			refusal = fmt.Sprintf("it makes a function of the table panic: %.200v", p)
		}
	}()
	if table, id := format.Locate(c.Key); table != t.Keys || id == "" {
		return false, format.ErrLayout.Error()
	}
	rec, err := t.Keys.DecodeValue(c.Key, c.Value)
	switch own := t.Options.Version; {
	case err != nil:
		return false, err.Error()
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
	} else if t.ID(v).Text != rec.ID {
		return false, "its value has another ID than its key"
	}
	total := 0
	for _, x := range t.Indexes {
		keys := x.KeysOf(v)
		if total += x.CountTowardsLimit(keys); total > format.MaxIndexKeys || x.CheckLimits(table.Key{}, keys) != nil {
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
