// A search that the last release has stored, through a rolling update, a rollback and the next level.

package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/kvtable"
)

func init() {
	story("search", deployWithSearch)
	orders["browse"] = startBrowsing
	orders["finds"] = countFound
	orders["last-note"] = lastNote
	orders["check-notes"] = checkNotes
}

// Each host writes and searches all the while, except during its own restart.
func deployWithSearch(s *site) {
	s.found(old, old, old)
	for _, id := range peerIDs {
		s.do(id, "browse")
	}
	for _, program := range []string{today, old, today} {
		for _, id := range peerIDs {
			s.number(id, "unload")
			acknowledged := s.ask(id, "last-note")
			s.replace(id, program)
			s.expect(id, "finds "+acknowledged, 1)
			s.do(id, "browse")
			s.expect(id, "finds soren lodz", len(peerIDs)*notesPerHost)
		}
		s.do("a", "check-notes")
	}
	s.raise()
	s.number("a", "unload")
	s.replace("a", today)
	s.do("a", "browse")
	for _, id := range peerIDs {
		s.number(id, "unload")
		s.expect(id, "finds soren lodz", len(peerIDs)*notesPerHost)
	}
	s.do("a", "check-notes")
}

type note struct {
	Host string
	No   int
	Text string
}

const notesPerHost = 100

var (
	notes     = kvtable.New("notes", func(v note) key { return k(v.Host, v.No) })
	noteWords = kvtable.NewSearch("words", notes, func(v note) (key, string) { return k(), v.Text })
)

func newNote(no int, word string) note {
	return note{self, no, "Søren of Łódź asks " + word}
}

func wordOfStep(step int64) string { return fmt.Sprintf("%s%dx", self, step) }

// lastNote answers with the word of the last write that was acknowledged to this process.
func lastNote(context.Context, *kvhost.Host, string) (any, error) {
	return wordOfStep(steps.Load() - 1), nil
}

func startBrowsing(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	n := h.Node()
	if err := notes.Prepare(ctx, n); err != nil {
		return nil, err
	}
	if _, err := notes.Load(ctx, n, func(yield func(note, error) bool) {
		for no := 0; no < notesPerHost && yield(newNote(no, "nothing"), nil); no++ {
		}
	}, kvtable.Replace()); err != nil {
		return nil, err
	}
	return nil, repeat(func(ctx context.Context) error {
		word := wordOfStep(steps.Load())
		v := newNote(int(steps.Load())%notesPerHost, word)
		if err := n.Transact(ctx, func(tx *kv.Tx) error { return notes.Put(tx, v) }); err != nil {
			return err
		}
		page, err := noteWords.Find(n.Reader(ctx, kv.Linearizable()), k(), "ŁÓDŹ "+word, kvtable.Query{})
		if err != nil || !slices.Equal(page.Items, []note{v}) {
			return fmt.Errorf("got %v, %v; want %v", page.Items, err, v)
		}
		return nil
	})
}

func countFound(ctx context.Context, h *kvhost.Host, words string) (any, error) {
	page, err := noteWords.Find(h.Node().Reader(ctx), k(), words, kvtable.Query{Limit: 1000})
	return len(page.Items), err
}

func checkNotes(ctx context.Context, h *kvhost.Host, _ string) (any, error) {
	report, err := notes.Check(ctx, h.Node())
	if err != nil || report != (kvtable.Report{Records: len(peerIDs) * notesPerHost}) {
		return nil, fmt.Errorf("got %+v, %v", report, err)
	}
	return nil, nil
}
