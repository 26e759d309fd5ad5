package jobpage

import (
	"net/url"
	"strconv"

	"github.com/hessonite/kv/internal/rawqueue"
)

// address is what a query says about the jobs to show. Its methods return other addresses, and the
// templates make links of them.
type address struct {
	Queue string
	rawqueue.Filter
	// AnyTab says that the query names no state. The page then chooses the one that matters most.
	AnyTab bool
	From   string // where an earlier survey has stopped, or ""
	Page   int    // counts from 0
}

// maxPage is beyond all that a survey reads.
const maxPage = maxRead / rowsPerPage

func addressIn(query url.Values) (a address, err error) {
	a.Queue, a.From = query.Get("queue"), query.Get("from")
	if page, err := strconv.Atoi(query.Get("page")); err == nil {
		a.Page = min(max(page, 1), maxPage) - 1
	}
	a.Filter, err = rawqueue.ParseFilter(query)
	if isBlank(a.Text) {
		a.Text, a.TextMode = "", rawqueue.Anywhere
	}
	a.AnyTab = query.Get("tab") == "" && a.Text == ""
	return a, err
}

// Fields returns the queue and the filter, as a search form has to keep them.
func (a address) Fields() url.Values {
	query := a.Query()
	query.Set("queue", a.Queue)
	if a.AnyTab {
		query.Del("tab")
	}
	return query
}

// Link returns the address as a query, with further names and values.
func (a address) Link(pairs ...string) string {
	query := a.Fields()
	if a.From != "" {
		query.Set("from", a.From)
	}
	if a.Page > 0 {
		query.Set("page", strconv.Itoa(a.Page+1))
	}
	for i := 0; i < len(pairs); i += 2 {
		query.Set(pairs[i], pairs[i+1])
	}
	return "?" + query.Encode() // relative, because a prefix may be stripped
}

// Job returns the link to a job of the queue.
func (a address) Job(id string) string {
	return "?" + url.Values{"queue": {a.Queue}, "job": {id}}.Encode()
}

// Home returns the first view of the queue, or with a name that of one of its lanes.
func (a address) Home(lane string) address {
	return address{Queue: a.Queue, Filter: rawqueue.Filter{LaneName: lane}, AnyTab: true}
}

// Card returns all jobs of the address's lane in a tab.
func (a address) Card(tab string) address { return a.Home(a.LaneName).inTab(tab) }

// isCard reports whether the address has all jobs that a card counts, and no others.
func (a address) isCard() bool { return a.From == "" && a.After("") == a.Card(a.Tab()) }

// InAllStates widens a search.
func (a address) InAllStates() address { return a.inTab(rawqueue.TabAll).After("") }

// WithoutSearch returns to the view in which a search began.
func (a address) WithoutSearch() address {
	if a.Tab() == rawqueue.TabAll && a.ErrorGroup == "" {
		return a.Home(a.LaneName)
	}
	return a.WithText("")
}

func (a address) inTab(tab string) address {
	a.Filter, _ = a.InTab(tab)
	a.AnyTab, a.Page = false, 0
	return a
}

// OnPage returns the same jobs, some pages further on.
func (a address) OnPage(further int) address {
	a.Page += further
	return a
}

// After returns the jobs that a survey reads from a cursor on.
func (a address) After(cursor string) address {
	a.From, a.Page = cursor, 0
	return a
}

// InLane, InGroup and WithText narrow the address, or widen it if their argument is "".

func (a address) InLane(name string) address {
	a.LaneName = name
	return a.After("") // a lane has keys of its own
}

func (a address) InGroup(id string) address {
	a.ErrorGroup, a.Page = id, 0
	return a
}

func (a address) WithText(text string) address {
	a.Text, a.TextMode = text, rawqueue.Anywhere
	return a.After("")
}

// Exactly narrows a search to its exact matches.
func (a address) Exactly() address {
	a.TextMode, a.Page = rawqueue.Exactly, 0
	return a
}

// IsExact reports whether a search shows only exact matches.
func (a address) IsExact() bool { return a.TextMode == rawqueue.Exactly }

// Kind names the states of the jobs, as in "3 failing jobs". It is "" for all.
func (a address) Kind() string {
	switch tab := a.Tab(); {
	case a.Failing && a.State != 0:
		return "failing, " + tab
	case tab == rawqueue.TabAll:
		return ""
	case tab == rawqueue.TabAlive:
		return "living"
	default:
		return tab
	}
}

// Jobs returns a number of these jobs in words, such as "3 failing jobs".
func (a address) Jobs(n number) string {
	text := n.String() + " "
	if kind := a.Kind(); kind != "" {
		text += kind + " "
	}
	if n == (number{N: 1}) {
		return text + "job"
	}
	return text + "jobs"
}

func (a address) queue() rawqueue.Queue { return rawqueue.Named(a.Queue) }

func (a address) selection() rawqueue.Selection { return a.queue().Select(a.Filter) }
