package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hessonite/kv"
)

// Keys travel in bodies, never in a URL, because proxies log those.
//
//	GET data      succeeds if the process can serve the other routes
//	POST read     a Query; the answer is a stream of Pages
//	POST watch    likewise, until the client hangs up
//	POST write    a Write; the answer is an Outcome

const (
	// MaxEntries is how many entries a Page or a Write has at most. It ends earlier, with the entry
	// that takes it beyond FullBytes.
	MaxEntries = 4096
	FullBytes  = 1 << 20
	// MaxWrite is the size limit of a Write as JSON. It has room for the largest value.
	MaxWrite = 96 << 20
)

// Entry is a key with what it holds, or with what has happened to it.
type Entry struct {
	Key     []byte `json:"k"`
	Value   []byte `json:"v,omitempty"`
	Expires int64  `json:"e,omitempty"` // Unix time in ms; 0: never
	Version string `json:"n,omitempty"`
	// Indexes belongs to a record of a table, and names the indexes by their numbers.
	Indexes map[int]string `json:"i,omitempty"`

	Deleted bool `json:"d,omitempty"`
	Expired bool `json:"x,omitempty"`
}

// Entries collects the entries of a Page or a Write.
type Entries struct {
	List  []Entry `json:"entries,omitempty"`
	bytes int
}

// Add appends an entry, and reports whether the list is full.
func (l *Entries) Add(e Entry) (full bool) {
	l.List, l.bytes = append(l.List, e), l.bytes+len(e.Key)+len(e.Value)+64*len(e.Indexes)
	return len(l.List) >= MaxEntries || l.bytes >= FullBytes
}

// Query selects entries. They come in the order of their keys.
type Query struct {
	Key      []byte      `json:"key,omitempty"` // only this one
	Prefixes []KeyPrefix `json:"prefixes,omitempty"`
	After    []byte      `json:"after,omitempty"`
	Contains []byte      `json:"contains,omitempty"` // in the key or the value
	Limit    int         `json:"limit,omitempty"`

	KeysOnly bool `json:"keys_only,omitempty"`
	Count    bool `json:"count,omitempty"` // in place of the entries
	// Export asks for entries of one moment, with Indexes and without Version.
	Export bool `json:"export,omitempty"`
	// NoIndexes lets an export leave out Entry.Indexes, which cost more than the values. It travels as
	// NoIndexesParameter, because a host of v0.9 ignores that, but refuses an unknown field.
	NoIndexes bool `json:"-"`

	From kv.Position `json:"from,omitempty"` // of a watch; "": now
}

// NoIndexesParameter is the parameter of the URL that sets Query.NoIndexes.
const NoIndexesParameter = "no-indexes"

// Covers reports whether the query selects a key, as far as the key alone tells.
func (q Query) Covers(key []byte) bool {
	if q.Key != nil {
		return bytes.Equal(key, q.Key)
	}
	return bytes.Compare(key, q.After) > 0 && (len(q.Prefixes) == 0 ||
		slices.ContainsFunc(q.Prefixes, func(p KeyPrefix) bool { return p.Covers(key) }))
}

// Common returns what all keys of the query begin with.
func (q Query) Common() (common []byte) {
	for i, p := range q.Prefixes {
		head, _, _ := p.Split()
		if i == 0 {
			common = head
		}
		for !bytes.HasPrefix(head, common) {
			common = common[:len(common)-1]
		}
	}
	return common
}

// KeyPrefix is what keys begin with. A star in place of the name of a table or a queue, as in
// "kvtable/*/r/", stands for all of them. No such name can have a star.
type KeyPrefix []byte

// Split returns what stands before and behind the star. Without one, head is the whole prefix.
func (p KeyPrefix) Split() (head, tail []byte, star bool) {
	for _, root := range []string{TableRoot, QueueRoot} {
		if strings.HasPrefix(string(p), root+"*/") {
			return p[:len(root)], p[len(root)+1:], true
		}
	}
	return p, nil, false
}

// Covers reports whether a key has the prefix.
func (p KeyPrefix) Covers(key []byte) bool {
	head, tail, star := p.Split()
	rest, ok := bytes.CutPrefix(key, head)
	if !ok || !star {
		return ok
	}
	end := bytes.IndexByte(rest, '/')
	return end > 0 && bytes.HasPrefix(rest[end:], tail)
}

// What the keys of packages kvtable, kvqueue and kvlock begin with.
const (
	TableRoot = "kvtable/"
	QueueRoot = "kvqueue/"
	LockRoot  = "kvlock:"
)

// Page is a part of an answer. An empty one shows that the handler is still at work.
type Page struct {
	Entries
	Count    int         `json:"count,omitempty"`
	Position kv.Position `json:"position,omitempty"` // of a watch, behind the entries
	CutOff   bool        `json:"cut_off,omitempty"`  // see kv.Event

	// The last page has End. An answer without it has broken off.
	End   bool   `json:"end,omitempty"`
	Error *Error `json:"error,omitempty"`
}

// Action is what a Write does with its entries.
type Action string

// The actions. Set takes one entry.
const (
	Set    Action = "set"
	Delete Action = "delete"
	Import Action = "import"
	Retry  Action = "retry" // the keys are those of dead jobs
	// DropIndex takes one entry, with the prefix of a table as its key and the name of an index as
	// its value. Repeat it until Outcome.Done is 1.
	DropIndex Action = "drop-index"
	// Revive takes schedules as a backup has them, and begins those anew that have ended.
	Revive Action = "revive"
	// RestoreTimer takes jobs of lanes as a backup has them, and puts back those that are missing.
	RestoreTimer Action = "restore-timer"
)

// Write changes keys.
type Write struct {
	Action Action `json:"action"`
	Entries
	// Records makes it write the records of tables together with their indexes.
	Records bool `json:"records,omitempty"`

	// IfVersion is a condition of Set or Delete. The zero version means that the key holds nothing.
	IfVersion *kv.Version `json:"if_version,omitempty"`
	TTL       int64       `json:"ttl,omitempty"` // of Set, in ms
	KeepTTL   bool        `json:"keep_ttl,omitempty"`
	Overwrite bool        `json:"overwrite,omitempty"` // of Import

	Migration *MigrationCommand `json:"migration,omitempty"` // of Migrate
}

// Outcome is the answer to a Write.
type Outcome struct {
	Done    int        `json:"done"`
	Same    int        `json:"same,omitempty"` // entries that were there already
	Version kv.Version `json:"version,omitzero"`
	// Unindexed counts imported records that no program has put into all indexes yet.
	Unindexed int       `json:"unindexed,omitempty"`
	LeftOut   []LeftOut `json:"left_out,omitempty"`

	Migration MigrationResult `json:"migration,omitzero"` // of Migrate
}

// LeftOut is an entry that was not written.
type LeftOut struct {
	Key []byte `json:"key"`
	Why string `json:"why"` // the same text for all entries with that cause
}

// ReadRequest decodes a Query or a Write. As ReadOrder does, it refuses unknown fields.
func ReadRequest[T Query | Write](r io.Reader) (request T, err error) {
	d := json.NewDecoder(io.LimitReader(r, MaxWrite))
	d.DisallowUnknownFields()
	if err = d.Decode(&request); err == nil {
		// net/http notices that a client has gone only after the end of the body.
		_, err = io.CopyN(io.Discard, r, 2)
	}
	if err != io.EOF || d.InputOffset() == 0 {
		return request, fmt.Errorf("this release cannot read the request: %v", err)
	}
	return request, nil
}
