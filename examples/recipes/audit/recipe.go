package main

import (
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

type Account struct{ ID, Plan string }

// Entry says who has changed an account, and how.
type Entry struct {
	Number        int64
	At            time.Time
	By            string
	Before, After Account
}

var (
	accounts = kvtable.New("accounts", func(a Account) kvtable.Key { return kvtable.K(a.ID) })
	trail    = kvtable.New("trail", func(e Entry) kvtable.Key {
		return kvtable.K(e.After.ID, e.Number)
	})
	numbers = kvtable.NewSequence("trail-numbers", trail)
)

// Change is the service's only way to change an account. If it fails, fail the transaction too.
func Change(tx *kv.Tx, by, id string, change func(*Account)) (err error) {
	e := Entry{At: tx.Now(), By: by}
	e.After, err = accounts.Update(tx, kvtable.K(id), func(a *Account) error {
		e.Before = *a // clone its slices and maps, if it has any
		change(a)
		return nil
	})
	if err != nil {
		return err
	}
	if e.Number, err = numbers.Next(tx, kvtable.K(id)); err != nil {
		return err
	}
	return trail.Insert(tx, e)
}

// History returns the last changes of an account, the newest first.
func History(r kv.Reader, id string) (kvtable.Page[Entry], error) {
	return trail.List(r, kvtable.Query{Prefix: kvtable.K(id), Reverse: true})
}
