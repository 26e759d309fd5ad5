package kvarchive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/packed"
	"github.com/hessonite/kv/kvlock"
)

const stateSuffix = ":state2"

var (
	errRestored   = errors.New("the cluster was restored")
	errForeignCut = errors.New("the store has a cut that this cluster has not made")
	errNoCipher   = fmt.Errorf("%w: the archive is encrypted, and this host has no Cipher; to "+
		"stop encrypting, use another Name", kv.ErrInvalid)
)

// state is what a holder leaves to the next one, in a key of the cluster.
type state struct {
	Timeline string    `json:"timeline"`
	Since    time.Time `json:"since"`
	origin
	// Ahead are the timelines with cuts that the cluster lacked when this one began: see ahead.go.
	Ahead     []string `json:"ahead,omitempty"`
	Encrypted bool     `json:"encrypted,omitempty"` // ever, also in the timelines before
	// Manifest is that of the last cut. Its files are in the store, but it may not be there yet.
	Manifest json.RawMessage `json:"manifest,omitempty"`

	Checked time.Time `json:"checked,omitzero"` // the last cut's files were intact after this time
	// Broken are the groups whose chains are damaged. The next cut saves them in full.
	Broken []cluster.GroupID `json:"broken,omitempty"`
	// Damage is shown while a chain is broken, and until DamageUntil.
	Damage      string    `json:"damage,omitempty"`
	DamageUntil time.Time `json:"damage_until,omitzero"`
}

// decodeState returns zero if the text is no state.
func decodeState(text []byte) (s state, last manifest) {
	err := json.Unmarshal(text, &s)
	if err == nil && s.Manifest != nil {
		last, err = decodeManifest(s.Manifest)
	}
	if err != nil || !validPart(s.Timeline) || s.Manifest != nil && last.Timeline != s.Timeline {
		return state{}, manifest{}
	}
	return s, last
}

func (a *archive) readState(ctx context.Context, suffix string) (s state, last manifest, _ error) {
	text, err := a.node.Get(ctx, a.key(suffix), kv.Linearizable())
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return s, last, err
	}
	s, last = decodeState(text)
	return s, last, nil
}

// takeOver goes on where the last holder has stopped, as far as the store agrees with the cluster.
// What it reads does not depend on the number of cuts.
func (h *holder) takeOver(ctx context.Context) (err error) {
	if h.state, h.last, err = h.readState(ctx, stateSuffix); err != nil {
		return err
	}
	if h.state.Encrypted && h.Cipher == nil {
		return errNoCipher
	}
	if err := h.refuseNewReadable(ctx); err != nil {
		return err
	}
	switch {
	case h.state.Timeline == "":
		return h.beginFirstTimeline(ctx)
	case h.state.Restored != h.restoredAt():
		return h.beginTimeline(ctx, origin{Follows: h.state.Timeline}, errRestored.Error())
	}
	m, err := readMarker(ctx, h.store, h.state.Timeline)
	if err != nil {
		return err
	}
	if h.foreign.Swap(nil).is(h.state.Timeline) || m.Number > h.last.Number ||
		m.Number == h.last.Number && m.Attempt != h.last.Attempt {
		from := origin{Follows: h.state.Timeline, Root: h.state.rootOf(h.state.Timeline)}
		return h.beginTimeline(ctx, from, errForeignCut.Error())
	}
	// Even a manifest that is there is stored again. That makes it durable, and updates the news.
	h.unsent = h.last.Number > 0
	_ = h.glance(ctx, h.newPlan()) // a file that cannot be opened must not stop the cuts
	return h.heed(ctx)
}

// foreignTimeline is a timeline in which a sweep has found a cut of another cluster.
type foreignTimeline string

func (t *foreignTimeline) is(timeline string) bool { return t != nil && string(*t) == timeline }

// beginFirstTimeline begins one for a cluster that has none in this format.
func (h *holder) beginFirstTimeline(ctx context.Context) error {
	old, _, err := h.readState(ctx, state1Suffix)
	switch {
	case err != nil:
		return err
	case old.Timeline == "":
		return h.beginTimeline(ctx, origin{}, "the cluster knows of no earlier cut")
	case old.Restored != h.restoredAt():
		return h.beginTimeline(ctx, origin{Follows: old.Timeline}, errRestored.Error())
	}
	from := origin{Upgrades: old.Timeline, Root: old.rootOf(old.Timeline)}
	return h.beginTimeline(ctx, from, "the last one is in format 1")
}

// beginTimeline leaves all that the store has as it is.
func (h *holder) beginTimeline(ctx context.Context, from origin, why string) error {
	from.Restored = h.restoredAt()
	now := h.node.Now()
	var err error
	if from.FollowsUntil, err = endAfter(ctx, h.store, from.Follows, now); err != nil {
		return err
	}
	ahead, err := h.findAhead(ctx, from)
	if err != nil {
		return err
	}
	h.state = state{Timeline: newTimeline(now), Since: now, origin: from, Ahead: ahead,
		Encrypted: h.Cipher != nil}
	h.last = manifest{}
	h.unsent = false
	h.news = news{}
	if err := h.node.Set(ctx, []byte(node.ArchivePrefix), nil, kv.Reserved()); err != nil {
		return err
	}
	if err := h.saveState(ctx); err != nil {
		return err
	}
	h.log.Info("the archive begins a timeline", "timeline", h.state.Timeline, "reason", why)
	if len(ahead) > 0 {
		h.log.Error("the archive has writes that this cluster lacks", "timelines", ahead,
			"remedy", "see `kvctl status`")
	}
	return nil
}

// commit makes a cut count, whose files are stored.
func (h *holder) commit(ctx context.Context, m manifest) (err error) {
	if h.state.Manifest, err = seal(m); err != nil {
		return err
	}
	h.last = m
	h.unsent = true
	h.mended = len(h.state.Broken) > 0
	h.state.Broken, h.state.Encrypted = nil, packed.KeyOf(h.Cipher) != ""
	return h.saveState(ctx)
}

// saveState gives the lock up if it fails. The write may still arrive, but not after the lock is
// free. So only the next holder can know the state.
func (h *holder) saveState(ctx context.Context) error {
	err := h.write(ctx, stateSuffix, h.state)
	if err != nil {
		h.end(err)
	}
	return err
}

// hasLock asks the cluster.
func (h *holder) hasLock(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	info, err := kvlock.Holder(ctx, h.node, node.ArchiveTag+h.Name)
	return err == nil && info.Token == h.lock.Token()
}

func (h *holder) write(ctx context.Context, suffix string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var b kv.Batch
	h.lock.Guard(&b)
	b.Set(h.key(suffix), text, kv.Reserved()) // a full store needs its backup most
	_, err = h.node.Write(ctx, &b)
	h.noteFull(err)
	return err
}

// note is write for what a holder can do without.
func (h *holder) note(ctx context.Context, suffix string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	return h.write(ctx, suffix, value)
}

// load decodes what note has written. A key that is missing or holds no JSON is no error.
func (a *archive) load(ctx context.Context, suffix string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	text, err := a.node.Get(ctx, a.key(suffix), kv.Linearizable())
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return err
	}
	_ = json.Unmarshal(text, into)
	return nil
}
