package rig

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
)

// Decisions checks what coordinators show: all of them belong to one cluster, which decides each
// version of the view once. The zero value is ready, and safe for concurrent use.
type Decisions struct {
	mu         sync.Mutex
	views      map[uint64][sha256.Size]byte // by version
	generation cluster.ID
	newest     cluster.View
}

// Add checks a view, which a coordinator of that generation shows. If the view is newer than all
// others, Add also returns the one that was the newest before.
func (d *Decisions) Add(v cluster.View, generation cluster.ID) (before *cluster.View, err error) {
	hash := sha256.Sum256(cluster.EncodeView(v))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.views == nil {
		d.views = map[uint64][sha256.Size]byte{}
	}
	was, known := d.views[v.Version]
	d.views[v.Version] = hash
	if d.generation.IsZero() {
		d.generation = generation
	}
	switch {
	case !generation.IsZero() && generation != d.generation:
		return nil, fmt.Errorf("it is of generation %s, others are of %s: there are two clusters",
			generation, d.generation)
	case known && was != hash:
		return nil, fmt.Errorf("view %d was decided twice", v.Version)
	case v.Version > d.newest.Version:
		before, d.newest = new(d.newest), v
	}
	return before, nil
}

// Newest returns the newest view that was added.
func (d *Decisions) Newest() cluster.View {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.newest
}
