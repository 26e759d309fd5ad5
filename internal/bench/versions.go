package main

import (
	"github.com/hessonite/kv/internal/bench/lone"
	"github.com/hessonite/kv/internal/bench/postgres"
)

// versionsOf returns the versions of those stores that no go.mod names. It fails if one is missing,
// so that is known before anything is measured.
func versionsOf(stores []string) (map[string]string, error) {
	askers := map[string]func() (string, error){
		lanePostgres: postgres.Version,
		laneSQLite:   lone.SQLiteVersion,
	}
	versions := map[string]string{}
	for _, store := range stores {
		ask := askers[store]
		if ask == nil {
			continue
		}
		version, err := ask()
		if err != nil {
			return nil, err
		}
		versions[store] = version
	}
	return versions, nil
}
