package badger

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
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
	keys, err := crypt.NewKeys(secrets...)
	if err != nil {
		return found, fmt.Errorf("%w: %w", storage.ErrOptions, err)
	}
	if !Exists(dir) {
		return found, diskerr.Damaged("%s has no %s", dir, datadir.MetaFile)
	}
	d, err := datadir.Open((&Options{Dir: dir, Keys: keys}).directory())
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
		err = d.Verify(ctx, name)
	}
	if err == nil && found.Closed {
		err = verifyValues(d.File(name), d.Key)
	}
	return found, err
}

// verifyValues reads the values that are too long for the tables.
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
	c := newContent(&store{db: db, dir: dir}, &Hooks{})
	if _, err := c.loadFacts(latest, true); err != nil {
		return err
	}
	holes, err := c.holes()
	if err == nil && len(holes) > 0 {
		err = diskerr.Damaged("%s: values that cannot be read: %d", dir, len(holes))
	}
	return err
}
