package node

import (
	"sync"
	"time"

	"github.com/hessonite/kv/internal/survey"
)

// Archive is what package kvarchive has last heard of a continuous backup.
type Archive struct {
	Name      string
	Since     time.Time // from when the age counts while there is no cut
	LastCut   time.Time
	WarnAfter time.Duration
	Holder    string
	Failure   string
}

// archives are those that run on this node. The node only shows them in its status.
type archives struct {
	mu     sync.Mutex
	byName map[string]Archive
}

// Note replaces what is known of an archive.
func (all *archives) Note(a Archive) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byName == nil {
		all.byName = map[string]Archive{}
	}
	all.byName[a.Name] = a
}

// worst returns the archive that is closest to its warning, or furthest beyond. nil means none.
func (all *archives) worst() (worst *survey.Archive) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, a := range all.byName {
		if !a.LastCut.IsZero() {
			a.Since = a.LastCut
		}
		s := &survey.Archive{Name: a.Name, LastCut: a.LastCut, Age: max(time.Since(a.Since), 0),
			WarnAfter: a.WarnAfter, Holder: a.Holder, Failure: a.Failure}
		if worst == nil || s.Overdue() > worst.Overdue() {
			worst = s
		}
	}
	return worst
}
