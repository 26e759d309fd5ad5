package kvarchive

import (
	"context"
	"encoding/json"
	"strings"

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
	for again := true; again; again = wait.Sleep(ctx, min(a.Every/2, lockTTL)) == nil {
		if n, ok := a.readNews(ctx); ok {
			a.show(n)
		}
	}
}

func (a *archive) show(n news) {
	if n.Since.IsZero() {
		n.Since = a.node.Now().Add(-a.began.Elapsed())
	}
	n.WarnAfter = a.WarnAfter
	hook.NodeOf(a.node).Archives.Note(a.Name, n)
}

// tell lets all hosts know how an attempt has ended, and what else is wrong.
func (h *holder) tell(ctx context.Context, failure error) {
	n := &h.news
	n.Holder, n.Failure, n.WarnAfter = h.node.Status().ID, survey.Text(failure), h.WarnAfter
	if n.Restored = h.restoredAt(); h.plan.Load() != nil {
		n.Restored, n.Since, n.Checked = h.state.Restored, h.state.Since, h.state.Checked
		if n.CheckBy = n.Checked; n.Checked.IsZero() {
			n.CheckBy = n.Since
		}
		n.CheckBy, n.Trouble = n.CheckBy.Add(2*h.CheckEvery), h.trouble(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	_ = h.write(ctx, node.NewsSuffix, n) // otherwise the age grows, which is the alarm
}

// trouble returns all that is wrong apart from the cuts, or "". It also notes the last drill.
func (h *holder) trouble(ctx context.Context) string {
	all, now := h.findings.troubles(), h.node.Now()
	if s := h.state; len(s.Broken) > 0 || now.Before(s.DamageUntil) {
		all = append([]string{s.Damage}, all...)
	}
	var d drillResult
	if h.read(ctx, drillSuffix, &d) && d.Restored == h.state.Restored {
		if h.news.Drilled = d.Succeeded; d.Failure != "" && now.Before(d.FailureUntil) {
			all = append(all, "a drill has failed: "+d.Failure)
		}
	}
	return strings.Join(all, "; ")
}
