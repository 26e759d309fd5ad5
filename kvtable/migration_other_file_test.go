//go:build heavy

package kvtable

import "github.com/hessonite/kv"

// These are for the tests of the line, which need a migration in another file than theirs.
var (
	otherFileJars  = pursesNamed("jars")
	otherFileBonus = NewMigration("bonus", otherFileJars, func(tx *kv.Tx, p purse) error {
		return otherFileJars.Put(tx, purse{p.ID, p.Cents + 30})
	})
)
