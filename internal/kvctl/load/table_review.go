package load

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/kvctl/client"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/rawtable"
)

// This file asks the running service whether it can read records, before kvctl writes them.

// reviewPatience is how long kvctl waits for a service that has answered before.
const reviewPatience = time.Minute

// reviewer keeps what a command has learnt about the programs of its tables.
type reviewer struct {
	off    bool
	tables map[string]*reviewedTable // by their prefixes
}

// reviewedTable is what a command has learnt about the programs of one table.
type reviewedTable struct {
	layout format.Layout
	heard  bool // a program has answered
	silent bool // none has answered in time, so kvctl asks no more
	// version is that of a record which the table had when it fell silent, or 0.
	version int
}

// reviewRequest has the records of one table.
type reviewRequest struct {
	*reviewedTable
	id         string
	candidates []format.Candidate
	places     []int // of the candidates among the entries
}

func (r *reviewer) define(f *flag.FlagSet) {
	f.BoolVar(&r.off, "no-review", false, "also write records that the service cannot read")
}

// table returns the entry of a table, and makes one if there is none.
func (r *reviewer) table(layout format.Layout) *reviewedTable {
	if r.tables == nil {
		r.tables = map[string]*reviewedTable{}
	}
	if r.tables[layout.Prefix] == nil {
		r.tables[layout.Prefix] = &reviewedTable{layout: layout}
	}
	return r.tables[layout.Prefix]
}

// review returns what is wrong with the records among some entries, by their places: a refusal, or
// "" for a record that lists other index keys than its value has.
func (r *reviewer) review(
	ctx context.Context, c *console.Console, d *client.Data, entries []admin.Entry,
) (map[int]string, error) {
	if r.off {
		return nil, nil
	}
	questions := r.requestsFor(entries)
	for _, q := range questions {
		if err := q.ask(ctx, c, d); err != nil {
			return nil, err
		}
	}
	found := map[int]string{}
	giveUp := time.Now().Add(r.patience())
	for _, q := range questions {
		findings, err := q.await(ctx, c, d, giveUp)
		if err != nil {
			return nil, err
		}
		for _, f := range findings {
			if 0 <= f.Candidate && f.Candidate < len(q.places) {
				found[q.places[f.Candidate]] = f.Refusal
			}
		}
	}
	return found, nil
}

// patience is short once a table has had no answer. The service is probably stopped then, and each
// of its tables would cost the whole wait.
func (r *reviewer) patience() time.Duration {
	for _, t := range r.tables {
		if t.silent {
			return shortPatience
		}
	}
	return checkPatience
}

// requestsFor groups the records among some entries by their tables. It leaves out what is no
// record at all, because the host refuses that.
func (r *reviewer) requestsFor(entries []admin.Entry) map[string]*reviewRequest {
	questions := map[string]*reviewRequest{}
	for i, e := range entries {
		_, err := rawtable.Decode(e.Key, e.Value)
		if err != nil || len(e.Value) > format.MaxRecordSize {
			continue
		}
		layout, _ := format.Locate(e.Key)
		q := questions[layout.Prefix]
		if q == nil {
			q = &reviewRequest{reviewedTable: r.table(layout), id: rand.Text()}
			questions[layout.Prefix] = q
		}
		q.places = append(q.places, i)
		q.candidates = append(q.candidates,
			format.Candidate{Key: e.Key, Value: e.Value, Indexes: e.Indexes})
	}
	return questions
}

func (q *reviewRequest) key() []byte { return []byte(q.layout.Reviews() + q.id) }

// ask stores the request, where a program of the table finds it.
func (q *reviewRequest) ask(ctx context.Context, c *console.Console, d *client.Data) error {
	if q.silent {
		return nil
	}
	value, _ := json.Marshal(q.candidates) // it has only bytes, numbers and texts
	w := admin.Write{Action: admin.Set, TTL: format.ReviewTTL.Milliseconds()}
	w.Add(admin.Entry{Key: q.key(), Value: value})
	_, err := d.WriteWithRetry(ctx, c, w)
	return err
}

// await returns the findings of a program, or those of kvctl if none answers.
func (q *reviewRequest) await(
	ctx context.Context, c *console.Console, d *client.Data, giveUp time.Time,
) (findings []format.Finding, err error) {
	if q.silent {
		return q.compareVersions(), nil
	}
	if q.heard {
		giveUp = giveUp.Add(reviewPatience)
	}
	var answer []admin.Entry
	for pause := checkPoll / 16; ; pause = min(2*pause, checkPoll) {
		answer, err = d.ReadAll(ctx, c, admin.Query{Key: q.layout.Findings(q.id)})
		if err != nil {
			return nil, err
		}
		if len(answer) > 0 || time.Now().After(giveUp) {
			break
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	w := admin.Write{Action: admin.Delete}
	w.Add(admin.Entry{Key: q.key()})
	w.Add(admin.Entry{Key: q.layout.Findings(q.id)})
	if _, err := d.WriteWithRetry(ctx, c, w); err != nil {
		return nil, err
	}
	if len(answer) == 0 {
		err = q.markSilent(ctx, c, d)
		return q.compareVersions(), err
	}
	q.heard = true
	if json.Unmarshal(answer[0].Value, &findings) != nil {
		return nil, fmt.Errorf("this release cannot read the service's answer about table %s",
			console.Escape(q.layout.Name()))
	}
	return findings, nil
}

// markSilent notes that no program answers for the table.
func (t *reviewedTable) markSilent(ctx context.Context, c *console.Console, d *client.Data) error {
	t.silent = true
	first, err := d.ReadAll(ctx, c,
		admin.Query{Prefixes: []admin.KeyPrefix{[]byte(t.layout.Records())}, Limit: 1})
	for _, e := range first {
		if record, err := rawtable.Decode(e.Key, e.Value); err == nil {
			t.version = record.Version
		}
	}
	return err
}

// compareVersions is all that kvctl can tell by itself: the table has moved on to a higher version.
func (q *reviewRequest) compareVersions() (findings []format.Finding) {
	for i, c := range q.candidates {
		if record, _ := rawtable.Decode(c.Key, c.Value); record.Version < q.version {
			findings = append(findings, format.Finding{Candidate: i, Refusal: fmt.Sprintf(
				"it has version %d, the table has version %d, and no running program has said "+
					"that it can upgrade it", record.Version, q.version)})
		}
	}
	return findings
}

// unreviewed returns a sentence for each table whose records no program has looked at.
func (r *reviewer) unreviewed() (text []string) {
	for _, prefix := range slices.Sorted(maps.Keys(r.tables)) {
		if t := r.tables[prefix]; t.silent {
			text = append(text, fmt.Sprintf("No running program has said whether it can read the "+
				"records for table %s.", console.Escape(t.layout.Name())))
		}
	}
	return text
}
