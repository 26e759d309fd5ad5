package kvarchive

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/wait"
)

// news is what the holder tells the other hosts, in a key of the cluster.
type news struct {
	Restored int64     `json:"restored"` // as in state
	Since    time.Time `json:"since"`    // of the timeline, so that a restart hides no failure
	LastCut  time.Time `json:"last_cut"` // when the last good cut began
	Holder   string    `json:"holder"`
	Failure  string    `json:"failure"` // of the last attempt
}

// restoredAt returns when data of the cluster was last restored, in Unix milliseconds, or 0.
func (a *archive) restoredAt() (latest int64) {
	for id, g := range a.node.View().Groups {
		if !g.Slots.IsEmpty() {
			latest = max(latest, groupid.RestoredAt(id))
		}
	}
	return latest
}

// readNews ignores what a restore has brought back.
func (a *archive) readNews(ctx context.Context) (n news, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, lockTTL)
	defer cancel()
	text, err := a.node.Get(ctx, a.key("news"))
	if err != nil || json.Unmarshal(text, &n) != nil || n.Restored != a.restoredAt() {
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
		n.Since = a.began
	}
	hook.NodeOf(a.node).Archives.Note(node.Archive{Name: a.Name, Since: n.Since,
		LastCut: n.LastCut, WarnAfter: a.WarnAfter, Holder: n.Holder, Failure: n.Failure})
}
