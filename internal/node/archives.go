package node

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/transport"
)

// The keys of package kvarchive are ArchivePrefix, the name of an archive, and a suffix.
// ArchivePrefix alone is a key too, once the cluster has had an archive.
const (
	ArchiveTag    = "{kvarchive}" // puts the keys of all archives and their locks into one slot
	ArchivePrefix = "kvarchive:" + ArchiveTag
	NewsSuffix    = ":news"
)

// Archive is what the holder of a continuous backup tells the other hosts, as JSON in a key of the
// cluster. What v0.3 has stored has only the fields up to Failure.
type Archive struct {
	Restored int64     `json:"restored"` // RestoredAt, when the timeline began
	Since    time.Time `json:"since"`    // from when the age counts while there is no cut
	LastCut  time.Time `json:"last_cut"` // when the last good cut began
	Holder   string    `json:"holder"`
	Failure  string    `json:"failure"` // of the last attempt

	WarnAfter time.Duration `json:"warn_after,omitempty"`
	Trouble   string        `json:"trouble,omitempty"`
	Checked   time.Time     `json:"checked,omitzero"`
	CheckBy   time.Time     `json:"check_by,omitzero"` // after this, Checked is too old
	Drilled   time.Time     `json:"drilled,omitzero"`

	// What v0.4 has stored lacks these. Loss is a part of Trouble too.
	Oldest time.Time `json:"oldest,omitzero"`
	Lost   int64     `json:"lost,omitempty"`
	Loss   string    `json:"loss,omitempty"`

	// Ahead is that of kv.ArchiveStatus. Trouble tells of it too, so that v0.7 shows it.
	Ahead string `json:"ahead,omitempty"`
}

// RestoredAt returns when data of a cluster was last restored, in Unix milliseconds, or 0.
func RestoredAt(v cluster.View) (latest int64) {
	for id, g := range v.Groups {
		if !g.Slots.IsEmpty() {
			latest = max(latest, groupid.RestoredAt(id))
		}
	}
	return latest
}

// ClusterName returns the name that the node's backups give their cluster. It may be empty.
func (n *Node) ClusterName() string {
	if t, ok := n.cfg.Transport.(transport.Clustered); ok {
		return t.ClusterID()
	}
	return ""
}

// InFuture reports whether a date of an archive lies further ahead than the cluster's time can
// differ between hosts.
func InFuture(t, now time.Time) bool { return t.Sub(now) > 5*time.Second }

// archives are the continuous backups of which a node knows. It only shows them in its status.
type archives struct {
	mu     sync.Mutex
	noted  map[string]Archive // by package kvarchive, in this process
	stored map[string]Archive // in this node's store
}

// Note replaces what is known of an archive.
func (all *archives) Note(name string, a Archive) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.noted == nil {
		all.noted = map[string]Archive{}
	}
	all.noted[name] = a
}

// Forget drops what is known of an archive.
func (all *archives) Forget(name string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.noted, name)
	delete(all.stored, name)
}

// archivesEvery is how often readArchives is due.
const archivesEvery = 10 * time.Second

// readArchives lets the primary that has the archives' keys show them. So an archive that nobody
// runs any more still becomes late.
func (n *Node) readArchives() {
	stored := map[string]Archive{}
	slot, v := cluster.KeySlot([]byte(ArchiveTag)), n.coord.View()
	if g, _ := v.GroupOf(n.cfg.ID); g.Primary.Node == n.cfg.ID && g.Slots.Has(slot) {
		// A scan would make a store in memory keep the slot sorted.
		if _, found, _ := n.engine.Get(slot, []byte(ArchivePrefix), nil); !found {
			return
		}
		entries, _, err := n.engine.Scan(slot, []byte(ArchivePrefix), nil, 100, 8<<20)
		if err != nil {
			return // the node hears of a fault of its store anyway
		}
		for _, e := range entries {
			var a Archive
			name, isNews := bytes.CutSuffix(e.Key[len(ArchivePrefix):], []byte(NewsSuffix))
			if isNews && json.Unmarshal(e.Value, &a) == nil && a.WarnAfter > 0 &&
				a.Restored == RestoredAt(v) {
				stored[string(name)] = a
			}
		}
	}
	n.Archives.mu.Lock()
	defer n.Archives.mu.Unlock()
	n.Archives.stored = stored
}

// worst returns the archive that most needs an operator. nil means that there is none.
func (all *archives) worst(now time.Time) (worst *survey.Archive) {
	all.mu.Lock()
	defer all.mu.Unlock()
	known := maps.Clone(all.noted)
	for name, a := range all.stored {
		if noted, ok := known[name]; ok && !a.LastCut.After(noted.LastCut) {
			continue
		} else if known == nil {
			known = map[string]Archive{}
		}
		known[name] = a
	}
	for name, a := range known {
		if s := a.status(name, now); worst == nil || s.IsWorseThan(*worst) {
			worst = &s
		}
	}
	return worst
}

func (a Archive) status(name string, now time.Time) survey.Archive {
	if !a.LastCut.IsZero() {
		a.Since = a.LastCut
	}
	if a.Trouble == "" && InFuture(a.Since, now) {
		a.Trouble = fmt.Sprintf("its last cut is dated %s, because a clock was ahead, and no "+
			"later one is known", a.Since.UTC().Format(time.RFC3339))
	}
	if a.Trouble == "" && !a.CheckBy.IsZero() && now.After(a.CheckBy) {
		a.Trouble = fmt.Sprintf("its files were to be read back by %s; if it is large, raise "+
			"CheckBytesPerSecond or CheckEvery", a.CheckBy.UTC().Format(time.RFC3339))
	}
	return survey.Archive{Name: name, LastCut: a.LastCut, Age: max(now.Sub(a.Since), 0),
		WarnAfter: a.WarnAfter, Holder: a.Holder, Failure: cmp.Or(a.Failure, a.Trouble),
		Trouble: a.Trouble, Checked: a.Checked, Drilled: a.Drilled, Oldest: a.Oldest, Lost: a.Lost,
		Ahead: a.Ahead}
}
