// Package source reads what kvctl can import: its own JSON Lines, the JSON of etcdctl, a running
// Redis, a Badger directory and a bbolt file. Each reader streams its entries into a [Sink], and
// changes nothing in its source. The package also writes JSON Lines.
package source
