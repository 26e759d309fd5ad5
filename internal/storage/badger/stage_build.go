package badger

import (
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// newBuilder creates a database for a build. What goes into it is flushed only when it is closed.
func (e *Engine) newBuilder(dir string, key *crypt.Key) (*stagefile.Builder, error) {
	if err := e.files.ForOpening(dir); err != nil {
		return nil, err
	}
	summed, err := e.sums.use()
	if err != nil {
		return nil, err
	}
	log := guard.Logger{Logger: e.log.Named("badger"), Stalls: e.stalls}
	o := databaseOptions(dir, log).
		WithBaseTableSize(stagefile.BaseTableSize).WithNumCompactors(0)
	o = e.o.Hooks.adjust(o)
	db, err := openDatabase(o, key)
	if err != nil {
		return nil, err
	}
	b, err := stagefile.NewBuilder(db, e.o.Hooks.commit)
	if err == nil {
		b.Summed = summed
	}
	return b, err
}
