// Command gen writes docs/internals/voters.md from the tables of package membership. Run it by go
// generate in that package.
package main

import (
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
)

func main() {
	out := flag.String("o", "voters.md", "file to write")
	flag.Parse()
	if err := os.WriteFile(*out, []byte(page()), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

const intro = `# The life of a voter

<!-- go generate ./cluster/consensus/internal/membership writes this page. Do not edit it. -->

A voter's condition is one value with two parts. Its **seat** is its own place in the cluster. Its
**standing** is what it knows of the cluster as a whole. Readiness, requests, status and kvctl all
read that value, and only the table of events changes it. [Protocol](protocol.md#one-cluster) says
when a cluster gives way to another.

A host may do what both parts allow:

- **Found** a cluster, if enough of its peers are empty too.
- **Vote:** it counts for the majority.
- **Serve:** as the leader, it grants leases and fails groups over.
- **Forward:** its nodes take requests, and newcomers may follow it into its cluster.
`

const rowsHead = `
## %s

| Name | Meaning | Found | Vote | Serve | Forward | Remedy |
|---|---|---|---|---|---|---|
`

const eventsHead = `
## Events

In a seat that is not named, an event changes nothing.

| Event | Meaning | In the seats | Leads to |
|---|---|---|---|
`

func page() string {
	var b strings.Builder
	fmt.Fprintf(&b, intro+rowsHead, "Seats")
	for s := range membership.NumSeats {
		writeRow(&b, s.Row())
	}
	fmt.Fprintf(&b, rowsHead, "Standings")
	for s := range membership.NumStandings {
		writeRow(&b, s.Row())
	}
	b.WriteString(eventsHead)
	for e := range membership.NumEvents {
		writeEvent(&b, e)
	}
	return b.String()
}

func writeRow(b *strings.Builder, r membership.Row) {
	fmt.Fprintf(b, "| %s | %s |", r.Name, r.Doc)
	for _, right := range []membership.Rights{
		membership.Found, membership.Vote, membership.Serve, membership.Forward,
	} {
		if r.May.Has(right) {
			b.WriteString(" yes")
		}
		b.WriteString(" |")
	}
	if r.Fault && r.Remedy == "" {
		r.Remedy = "none: it passes"
	}
	fmt.Fprintf(b, " %s |\n", r.Remedy)
}

func writeEvent(b *strings.Builder, e membership.Event) {
	var in []string
	var to string
	for s := range membership.NumSeats {
		next, taken := membership.Next(membership.State{Seat: s}, e)
		if !taken {
			continue
		}
		if in, to = append(in, s.Row().Name), next.Standing.Row().Name; e.OfSeat() {
			to = next.Seat.Row().Name
		}
	}
	if len(in) == int(membership.NumSeats) {
		in = []string{"all"}
	}
	fmt.Fprintf(b, "| %s | %s | %s | %s |\n",
		e.Rule().Name, e.Rule().Doc, strings.Join(in, "; "), to)
}
