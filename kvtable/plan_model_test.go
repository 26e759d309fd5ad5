package kvtable

import (
	"errors"
	"iter"
	"testing"

	"github.com/hessonite/kv"
)

type contact struct {
	Org          string
	No           int
	Name, Status string
	Text         string
	Score        *int
	Tags         []string
}

func (c contact) id() Key { return K(c.Org, c.No) }

type listMember struct {
	Org      string
	List, No int
	Admin    bool
}

func (m listMember) id() Key { return K(m.Org, m.List, m.No) }

// directory has the tables of a list screen.
type directory struct {
	contacts, old                    *Table[contact] // old lacks all indexes
	byName, byStatus, byScore, byTag *Index[contact]
	words                            *Search[contact]
	members                          *Table[listMember]
	byList                           *Index[listMember]
}

func newDirectory(partitioned bool) *directory {
	opts := Options[contact]{Partitioned: partitioned}
	d := &directory{contacts: New("contacts", contact.id, opts),
		old:     New("contacts", contact.id, opts),
		members: New("members", listMember.id, Options[listMember]{Partitioned: partitioned})}
	d.byName = d.contacts.Index("name", func(c contact) Key { return K(c.Org, c.Name) })
	d.byStatus = d.contacts.Index("status", func(c contact) Key { return K(c.Org, c.Status, c.Name) })
	d.byScore = d.contacts.Index("score", func(c contact) Key { return K(c.Org, c.Score) })
	d.byTag = d.contacts.Multi("tag", func(c contact) (keys []Key) {
		for _, tag := range c.Tags {
			keys = append(keys, K(c.Org, tag))
		}
		return keys
	})
	d.words = NewSearch("words", d.contacts,
		func(c contact) (Key, string) { return K(c.Org), c.Text })
	d.byList = d.members.Index("list", listMember.id)
	return d
}

func (d *directory) prepare(t testing.TB, n *kv.Node) *directory {
	must(t, errors.Join(d.contacts.Prepare(t.Context(), n), d.members.Prepare(t.Context(), n)))
	return d
}

// readSpy sees which records a query reads, and runs a function before each read.
type readSpy struct {
	kv.Reader
	before func()
	sees   func(key []byte)
}

func (s readSpy) GetMany(keys [][]byte) ([]kv.Item, error) {
	s.before()
	for _, key := range keys {
		s.sees(key)
	}
	return s.Reader.GetMany(keys)
}

func (s readSpy) Scan(prefix []byte, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		s.before()
		for it, err := range s.Reader.Scan(prefix, opts...) {
			if s.sees(it.Key); !yield(it, err) {
				return
			}
		}
	}
}
