package screens

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// PerPage is the number of rows on a page.
const PerPage = 20

// Order is what a screen sorts by. Ties go by ID.
type Order int

// The orders.
const (
	ByCreation Order = iota
	ByName           // in lower case
	ByScore
)

// Form is what the user has filled in. Each filter is optional.
type Form struct {
	Words                 string // the last one may be unfinished
	Status, Country, City string
	List                  int64
	Order                 Order
	Descending, NoTotal   bool
	Page                  int // from 0
}

// Result is what a screen shows.
type Result struct {
	Rows  []Person
	Total int // 0 with NoTotal
}

// Store is a store that has the screens.
type Store interface {
	LoadScreens(ctx context.Context, d Data) error
	ListScreen(ctx context.Context, f Form) (Result, error)
}

// Screen is a form that is measured.
type Screen struct {
	Name, Title string
	Form        Form
	// Share is the target for this library's processor time, as a share of PostgreSQL's.
	Share float64
}

// All returns the screens.
func All() []Screen {
	return []Screen{
		{"first", "the newest, without a total", Form{Descending: true, NoTotal: true}, 0.5},
		{"newest", "the newest, with their total", Form{Descending: true, Page: 2}, 0.5},
		{"status", "one status, by name", Form{Status: "paused", Order: ByName, Page: 2}, 0.5},
		{"country", "a status and a country, newest first",
			Form{Status: "active", Country: "c3", Descending: true}, 1},
		{"word", "one word, by name", Form{Words: "mar", Order: ByName}, 0.2},
		{"two-words", "two words and a status, newest first",
			Form{Words: "gmbh mar", Status: "active", Descending: true}, 0.5},
		{"members", "the members of a list, by name", Form{List: 1, Order: ByName, Page: 2}, 0.5},
		{"score", "one status, by a score without an index",
			Form{Status: "paused", Order: ByScore, Descending: true}, 3},
		{"city", "a city without an index, by name",
			Form{City: "city7", Order: ByName, Page: 2}, 6},
		{"no-total", "a city without an index, and no total",
			Form{City: "city7", Order: ByName, NoTotal: true}, 3},
	}
}

// List returns what a screen must show, by a loop over all people.
func (d Data) List(f Form) Result {
	listed := map[int64]bool{}
	for _, m := range d.Members {
		if m.List == f.List {
			listed[m.Person] = true
		}
	}
	fits := func(wanted, is string) bool { return wanted == "" || wanted == is }
	var rows []Person
	for _, p := range d.People {
		if p.Account == Tenant && fits(f.Status, p.Status) && fits(f.Country, p.Country) &&
			fits(f.City, p.City) && (f.List == 0 || listed[p.ID]) && p.hasWords(f.Words) {
			rows = append(rows, p)
		}
	}
	slices.SortFunc(rows, func(a, b Person) int {
		return cmp.Or(f.Order.compare(&a, &b), cmp.Compare(a.ID, b.ID))
	})
	if f.Descending {
		slices.Reverse(rows)
	}
	first := min(f.Page*PerPage, len(rows))
	r := Result{Rows: slices.Clone(rows[first:min(first+PerPage, len(rows))])}
	if !f.NoTotal {
		r.Total = len(rows)
	}
	return r
}

// Text returns what the search box looks in.
func (p Person) Text() string { return p.Name + " " + p.Company }

func (p Person) hasWords(query string) bool {
	text, words := " "+strings.ToLower(p.Text())+" ", strings.Fields(query)
	for i, word := range words {
		if i < len(words)-1 {
			word += " "
		}
		if !strings.Contains(text, " "+word) {
			return false
		}
	}
	return true
}

func (o Order) compare(a, b *Person) int {
	switch o {
	case ByName:
		return cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name))
	case ByScore:
		return cmp.Compare(a.Score, b.Score)
	}
	return a.Created.Compare(b.Created)
}

// Shows reports whether two results have the same people in the same order, and the same total.
func (r Result) Shows(other Result) bool {
	return r.Total == other.Total &&
		slices.EqualFunc(r.Rows, other.Rows, func(a, b Person) bool { return a.ID == b.ID })
}
