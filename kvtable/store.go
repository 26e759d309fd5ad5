package kvtable

import "github.com/hessonite/kv"

// storeExtras is what package kv offers this package beyond its API. It is documented there.
type storeExtras interface {
	Candidates() kv.ScanOption
	ScanMany(r kv.Reader, prefixes [][]byte, opts [][]kv.ScanOption, series *int) (
		[][]kv.Item, error)
	Count(r kv.Reader, prefix []byte, opts []kv.ScanOption) (_ int, can bool, _ error)
	Notes(kv.Reader) map[string]any
}

func store() storeExtras { return kv.KeysOnly().(storeExtras) }
