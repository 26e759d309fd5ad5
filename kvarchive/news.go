package kvarchive

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/internal/wait"
)

// news is what the holder tells the other hosts, in a key of the cluster.
type news = node.Archive

func (a *archive) restoredAt() int64 { return node.RestoredAt(a.node.View()) }

// read decodes one of the archive's keys, and reports whether it has succeeded.
func (a *archive) read(ctx context.Context, suffix string, into any) bool {
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	text, err := a.node.Get(ctx, a.key(suffix))
	return err == nil && json.Unmarshal(text, into) == nil
}

// readNews ignores what a restore has brought back.
func (a *archive) readNews(ctx context.Context) (n news, ok bool) {
	if !a.read(ctx, node.NewsSuffix, &n) || n.Restored != a.restoredAt() {
		return news{}, false
	}
	return n, true
}

// followNews keeps the node's status up to date. Without news, the age there grows by itself.
func (a *archive) followNews(ctx context.Context) {
	var last news
	for again := true; again; again = wait.Sleep(ctx, min(a.Every/2, lockTTL)) == nil {
		if n, ok := a.readNews(ctx); ok {
			last = n
		} else if a.full.Load() == nil {
			continue
		}
		a.show(last)
	}
}

func (a *archive) show(n news) {
	if n.Since.IsZero() {
		n.Since = a.node.Now().Add(-a.began.Elapsed())
	}
	if f := a.full.Load(); f != nil && !n.LastCut.After(f.at) {
		n.Failure = f.text
	}
	n.WarnAfter = a.WarnAfter
	hook.NodeOf(a.node).Archives.Note(a.Name, n)
}

// refusal is a write of the archive that has found no space in the cluster.
type refusal struct {
	text string
	at   time.Time
}

// noteFull makes this host show such an error until a later cut, because no news can tell of it.
func (a *archive) noteFull(err error) {
	if errors.Is(err, kv.ErrFull) {
		a.full.Store(&refusal{"the cluster has no room for its notes: " + survey.Text(err),
			a.node.Now()})
	}
}

// tellHang tells why the holder gives up, in place of the goroutine that is stuck.
func (h *holder) tellHang(ctx context.Context, cause error) {
	h.log.Warn("this host gives up the archive", "error", cause)
	n, ok := h.readNews(ctx)
	if !ok {
		n = news{Restored: h.restoredAt()}
	}
	n.Holder = h.node.Status().ID
	n.Failure = survey.Text(cause)
	n.WarnAfter = h.WarnAfter
	_ = h.note(ctx, node.NewsSuffix, n)
}

// tell lets all hosts know how an attempt has ended, and what else is wrong.
func (h *holder) tell(ctx context.Context, failure error) {
	n := &h.news
	n.Holder = h.node.Status().ID
	n.Failure = survey.Text(failure)
	n.WarnAfter = h.WarnAfter
	n.Restored = h.restoredAt()
	if n.Since.IsZero() { // no timeline begins while the store is away, and the age must grow
		n.Since = h.node.Now().Add(-h.began.Elapsed())
	}
	if h.plan.Load() != nil {
		n.Restored = h.state.Restored
		n.Since = h.state.Since
		n.Checked = h.state.Checked
		n.CheckBy = n.Checked
		if n.Checked.IsZero() {
			n.CheckBy = n.Since
		}
		if l := h.losses.Load(); l != nil { // until then, those of the last holder stay
			if l != h.outdated {
				n.Oldest = l.oldest
			}
			n.Lost = l.lost
			n.Loss = l.String()
		}
		n.CheckBy, n.Trouble = n.CheckBy.Add(2*h.CheckEvery), h.trouble(ctx)
	} else if errors.Is(failure, errNotBegun) { // it does not pass, so it shows before WarnAfter
		n.Trouble = n.Failure
	}
	_ = h.note(ctx, node.NewsSuffix, n) // otherwise the age grows, which is the alarm
}

// trouble returns all that is wrong apart from the cuts, or "". It also notes the last drill.
func (h *holder) trouble(ctx context.Context) string {
	all, now := []string{aheadTrouble(h.news.Ahead), h.news.Loss}, h.node.Now()
	if s := h.state; len(s.Broken) > 0 || now.Before(s.DamageUntil) {
		all = append(all, s.Damage)
	}
	all = append(append(all, h.findings.troubles()...), h.lateReview(now))
	var d drillResult
	if h.read(ctx, drillSuffix, &d) && d.Restored == h.state.Restored {
		h.news.Drilled, all = d.Succeeded, append(all, d.trouble(now, h.DrillEvery))
	} else {
		h.news.Drilled = time.Time{}
	}
	return strings.Join(slices.DeleteFunc(all, func(s string) bool { return s == "" }), "; ")
}
