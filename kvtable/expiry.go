package kvtable

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/jsonvalue"
)

// This file gives stored records the expiries that Options.Expires returns for them.
//
// Lengthening loses nothing, so any program does it. Shortening deletes data. So it is done once,
// for a function that the table has never had before, and only while no other one runs. A rollback
// therefore shortens nothing.
//
// A pass over the records is due for each running fingerprint, and again when another one has left
// or the level has reached 10, because others may have written until then. It rests only while it
// finds nothing to change. It calls the function twice, 2 ms apart, and leaves the record alone if
// the results differ. A function that rounds the clock passes that test. So there is no pass if the
// fingerprint has changed since the start, or if the results for made-up values lie together in the
// near future, although the times in those values lie five years apart.
//
// A new executable that brings a fingerprint which was never accepted, and is not the table's
// first, earns the right to shorten. A program without Expires counts as the first only if none of
// the first records expires. The right ends with one complete pass, or when other programs have
// replaced it. Each step that shortens reads the roster, in which all must have that fingerprint. A
// record is spared if made-up values in the fields that it lacks change its expiry. A field that
// the type omits when it is zero counts only if an earlier type did not have it.

const (
	// expiryGrace is how long a record stays at least when its expiry is shortened, so that a slip
	// can be undone.
	expiryGrace = 24 * time.Hour
	// moment lies between two calls of Options.Expires. If they disagree, it reads a clock, and
	// says nothing about a stored record. Expiries have whole milliseconds.
	moment = 2 * time.Millisecond
	// maxApplied is how many passes the roster remembers. Each running function needs one.
	maxApplied = 8
)

// expiryOf is for a table with Options.Expires. The store would round up.
func (t *table) expiryOf(v any) time.Time { return t.options.Expires(v).Truncate(time.Millisecond) }

// isLater compares two expiries, of which zero means never.
func isLater(a, b time.Time) bool { return !b.IsZero() && (a.IsZero() || a.After(b)) }

// isPlausible is false for an expiry that derives from a time which was never set, and so lies
// shortly after the year 1 or 1970.
func isPlausible(expiry time.Time) bool { return expiry.Year() >= 1990 }

// reachesRecords reports whether the Expires with a fingerprint is applied to stored records.
func reachesRecords(expires string) bool { return expires != "" && expires != roundedClock }

// steadyExpires returns the fingerprint of Options.Expires, or "" if that is not to be applied. One
// that has changed since the start reads a clock, and each pass would put all expiries off.
func (t *table) steadyExpires(ctx context.Context, n *kv.Node) (string, error) {
	expires, err := t.expiresFingerprint(ctx)
	own, _ := upkeepOf(n).entries(t.name)
	isSame := func(p rosterEntry) bool { return p.Expires == expires }
	if !reachesRecords(expires) || (len(own) > 0 && !slices.ContainsFunc(own, isSame)) {
		return "", err
	}
	return expires, nil
}

// noteDepartures is told of the programs that have left the roster.
func (all *notes) noteDepartures(gone []rosterEntry) {
	r := &all.roster
	runs := func(expires string) bool {
		return slices.ContainsFunc(r.Programs,
			func(p rosterEntry) bool { return p.Expires == expires })
	}
	for _, p := range gone {
		if p.Expires != "" && !runs(p.Expires) {
			r.Departures++
		}
	}
	// Others have taken over, and a return to that function would be a rollback.
	if len(r.Programs) > 0 && !runs(r.Shortens) {
		r.Shortens = ""
	}
}

// mayShorten reports whether the Expires with a fingerprint may shorten expiries now. Records that
// vanish without a transaction would break sums and references.
func (all *notes) mayShorten(expires string) bool {
	isOther := func(p rosterEntry) bool { return p.Expires != expires }
	return expires != "" && all.roster.Shortens == expires && !all.besideV07 &&
		!slices.ContainsFunc(all.roster.Programs, isOther) &&
		!all.schema.HasSum() && len(all.schema.Referrers) == 0
}

// passName changes whenever another function may have written since the last pass of one.
func (all *notes) passName(expires string) string {
	return fmt.Sprint(expires, " ", all.roster.Departures, " ", all.besideV07)
}

// isExpiryDue reports whether the records wait for the Expires with a fingerprint.
func (all *notes) isExpiryDue(expires string) bool {
	return reachesRecords(expires) &&
		(all.mayShorten(expires) || !slices.Contains(all.roster.Applied, all.passName(expires)))
}

// expiryPass is one pass over the records.
type expiryPass struct {
	*table
	n       *kv.Node
	expires string // the fingerprint
	shorten bool
	late    []string // the paths of the fields that an earlier type of the table lacks
	spared  int      // records that are not shortened, because the function lacks their data

	value   any
	wanted  map[string]time.Time // by ID, for the records of a page that are to change
	changes expiryChanges
}

type expiryChanges struct{ lengthened, shortened int }

// applyExpires makes a pass if one is due, or if the caller knows of a record that expires too
// early. It returns how many records it has changed, and rests only while it finds none.
func (t *table) applyExpires(
	ctx context.Context, n *kv.Node, pace pace, isNeeded bool,
) (changed int, err error) {
	p := &expiryPass{table: t, n: n, value: t.newValue(), wanted: map[string]time.Time{}}
	if p.expires, err = t.steadyExpires(ctx, n); err != nil || p.expires == "" {
		return 0, err
	}
	var before *notes
	if err := persist(ctx, func() (err error) {
		before, _, err = t.readNotes(n.Reader(ctx, kv.Linearizable()), n)
		return err
	}); err != nil || (!isNeeded && !before.isExpiryDue(p.expires)) {
		return 0, err
	}
	p.shorten, p.late = before.mayShorten(p.expires), t.lateFields()
	err = p.run(ctx, pace)
	p.log()
	if err == nil || isFinal(err) { // the latter would only fail again
		// If this fails, the pass stays due.
		_ = t.editNotes(ctx, n, func(_ *kv.Tx, all *notes) {
			r := &all.roster
			r.Applied = remember(r.Applied, before.passName(p.expires), maxApplied)
			if p.shorten && r.Shortens == p.expires {
				r.Shortens = ""
			}
		})
	}
	return p.changes.lengthened + p.changes.shortened, err
}

func (p *expiryPass) run(ctx context.Context, pace pace) error {
	page := clock.Start()
	return p.scanRecords(ctx, p.n, "apply Expires", p.consider, func() error {
		before := p.changes
		if err := p.changeWanted(ctx); err != nil {
			return err
		}
		if p.changes == before && !sleep(ctx, pace.restAfter(page)) {
			return ctx.Err()
		}
		page = clock.Start()
		return nil
	})
}

// want returns what Options.Expires says of a record, if this program can tell.
func (p *expiryPass) want(rec *record) (_ time.Time, ok bool) {
	defer func() { _ = recover() }() // one such record must not make all others expire too early
	if rec.Version > p.options.Version || p.decodeInto(p.value, rec) != nil {
		return time.Time{}, false
	}
	return p.expiryOf(p.value), true
}

// next returns the expiry that a record gets in this pass.
func (p *expiryPass) next(has, want, now time.Time) time.Time {
	if isLater(want, has) {
		return want
	}
	if grace := now.Add(expiryGrace).Truncate(time.Millisecond); isLater(grace, want) {
		want = grace
	}
	if p.shorten && isLater(has, want) {
		return want
	}
	return has
}

func (p *expiryPass) consider(rec *record) error {
	want, ok := p.want(rec)
	switch {
	case !ok || p.next(rec.Expires, want, p.n.Now()).Equal(rec.Expires):
	case !isLater(want, rec.Expires) && (!isPlausible(want) || p.needsAbsentField(rec, want)):
		p.spared++
	default:
		p.wanted[rec.ID] = want
	}
	return nil
}

// needsAbsentField reports whether a record's expiry depends on a field that has come after the
// record was written. Its zero is then no reason to delete anything.
func (p *expiryPass) needsAbsentField(rec *record, want time.Time) (needs bool) {
	isConverted := rec.Version < p.options.Version && p.options.Upgrade != nil
	if p.options.Codec != nil || isConverted {
		return false
	}
	absent := p.jsonTypes.MayLack(p.valueType, rec.Data, p.late)
	defer func() { needs = recover() != nil || needs }()
	for variant := 1; len(absent) > 0 && variant < jsonvalue.Variants; variant++ {
		if p.decodeInto(p.value, rec) != nil {
			return true
		}
		jsonvalue.MakeUpAt(p.value, absent, variant)
		if !p.expiryOf(p.value).Equal(want) {
			return true
		}
	}
	return false
}

func (p *expiryPass) changeWanted(ctx context.Context) error {
	defer clear(p.wanted)
	var ids []Key
	for id := range p.wanted {
		ids = append(ids, Key{id})
	}
	if len(ids) > 0 && !sleep(ctx, moment) {
		return ctx.Err()
	}
	for len(ids) > 0 {
		var passed int
		var step expiryChanges
		err := transact(ctx, p.n, func(tx *kv.Tx) (err error) {
			step = expiryChanges{}
			passed, err = p.change(tx, ids[:min(len(ids), stepSize)], &step)
			return err
		})
		if err != nil {
			return err
		}
		p.changes.lengthened += step.lengthened
		p.changes.shortened += step.shortened
		ids = ids[passed:]
	}
	return nil
}

// change returns how many of some IDs it has passed.
func (p *expiryPass) change(tx *kv.Tx, ids []Key, count *expiryChanges) (int, error) {
	if p.shorten { // so the step conflicts with the start of another program
		all, _, err := p.readNotes(tx, p.n)
		if err != nil {
			return 0, err
		}
		p.shorten = all.mayShorten(p.expires)
	}
	return p.visit(tx, ids, func(s schema, old *record) error {
		want, ok := p.want(old)
		next := *old
		next.Expires = p.next(old.Expires, want, tx.Now())
		if !ok || !want.Equal(p.wanted[old.ID]) || next.Expires.Equal(old.Expires) {
			return nil
		}
		// A record may be refused, as one that shares a unique key. It must not hold up the others.
		if err := p.write(tx, s, old, &next); err != nil {
			if isFinal(err) {
				return nil
			}
			return err
		}
		if isLater(next.Expires, old.Expires) {
			count.lengthened++
		} else {
			count.shortened++
		}
		return nil
	})
}

func (p *expiryPass) log() {
	log := hook.NodeOf(p.n).Logger().With("table", p.name)
	if count := p.changes.lengthened; count > 0 {
		log.Info("stored records expire later, as Options.Expires says", "records", count)
	}
	if count := p.changes.shortened; count > 0 {
		log.Warn("stored records expire earlier, as a new Options.Expires says; if that is a slip, "+
			"deploy a function that keeps them within the grace",
			"records", count, "grace", expiryGrace)
	}
	if p.spared > 0 {
		log.Warn("stored records keep their expiries until their next write, because a new "+
			"Options.Expires reads a field that they lack", "records", p.spared)
	}
}
