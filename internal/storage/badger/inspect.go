package badger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Inspection is what Inspect has found.
type Inspection struct {
	Node cluster.NodeID
	// Closed says that the last process closed the directory. Otherwise only the tables were
	// checked: Badger cannot read its logs without changing them.
	Closed bool
	Copied bool
}

// Inspect checks the directory of a store that is not open, and changes nothing in it. Its errors
// are those of Open. If the directory is encrypted, its key must be among the secrets.
func Inspect(ctx context.Context, dir string, secrets ...[]byte) (found Inspection, err error) {
	d, err := openStopped(dir, secrets)
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, datadir.Unlock(d.Lock)) }()
	found = Inspection{Node: d.Meta.Node, Closed: d.Meta.Clean, Copied: d.Left.Copied}
	if !d.Meta.Ready {
		return found, nil
	}
	name, err := d.Current()
	if err == nil && name == "" {
		err = diskerr.Damaged("%s has no %s", d.Path, datadir.CurrentFile)
	}
	if err == nil {
		err = d.Verify(ctx, name, nil)
	}
	if err == nil && found.Closed {
		err = verifyValues(d.File(name), d.Key)
	}
	return found, err
}

// verifyValues reads all entries.
func verifyValues(dir string, key *crypt.Key) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = diskerr.Damaged("%s: %v", dir, r)
		}
	}()
	db, err := badger.OpenManaged(withKey(databaseOptions(dir, nil), key).WithReadOnly(true))
	if err != nil {
		return fmt.Errorf("open %s: %w", dir, diskerr.FromOpen(dir, err))
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	c := newContent(&store{db: db, dir: dir, alone: new(atomic.Bool), findings: newFindings()},
		&Hooks{})
	c.alone.Store(true) // so that it goes on behind a damaged key
	if _, err := c.loadFacts(latest, true); err != nil {
		return err
	}
	for from := layout.DataStart; from != nil && err == nil; {
		from, _, err = c.scrubSome(guard.Keys{From: from, To: []byte{layout.MetaPrefix}})
	}
	if err = cmp.Or(err, c.findings.err()); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}
