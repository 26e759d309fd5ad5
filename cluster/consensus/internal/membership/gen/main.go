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

The voters are the hosts that use Raft to choose the primaries. The condition of a voter is one
value with two parts:

- The **seat** describes the voter's own position in the cluster, such as joining or voting.
- The **standing** describes what the voter knows about the cluster as a whole, such as that the
  cluster has lost its majority.

Readiness checks, request handling, status reports and kvctl all read this value. Only the events in
the last table of this page change the value. If two clusters with the same name meet, at least one
must *give way*, which means that it stops serving. [Protocol](protocol.md#one-cluster) says which
cluster gives way.

Each seat and each standing allows some of the following four things. A host may do one of them only
if both its seat and its standing allow it:

- **Found:** the host may create a new cluster, if enough of its peers also have empty directories.
- **Vote:** the host counts toward the majority of the voters.
- **Serve:** if the host is the Raft leader, it may grant leases and carry out failovers.
- **Forward:** the host's nodes accept requests, and new hosts may join the cluster through this
  host.

Some seats and standings are faults. For a fault that needs an operator, the column "Remedy" quotes
the advice from the host's error message.
`

const rowsHead = `
## %s

| Name | Meaning | Found | Vote | Serve | Forward | Remedy |
|---|---|---|---|---|---|---|
`

// seatNotes and standingNotes spell out the remedies that are terse, because errors contain them.
const seatNotes = `
Three of these remedies need more explanation:

- **removed:** The host's node keeps running without a vote. To give the host its vote back, call
  AddVoter.
- **replaced:** Start the voter with the disk that the leader lists, or with an empty directory.
  Keep the voter's current directory until the cluster is healthy again.
- **diverged:** Stop all voters, and choose the voter whose decisions you want to keep. Recover the
  cluster on that voter, and empty the directories of the other voters. If both sides have accepted
  writes since their logs diverged, the writes of one side are lost.
`

const standingNotes = `
If two clusters exist ("superseded" and "beside another cluster"), keep the cluster that has your
data. Stop all hosts of the unwanted cluster, and move their directories away. Then start those
hosts with the Peers of the cluster that you keep. Data that only the unwanted cluster holds is
lost.
`

const eventsHead = `
## Events

An event takes effect only if the voter is in one of the seats that the event's row lists. The
column "Leads to" gives the voter's new seat. For the events that take effect in all seats, that
column gives the new standing instead.

| Event | Meaning | In the seats | Leads to |
|---|---|---|---|
`

func page() string {
	var b strings.Builder
	fmt.Fprintf(&b, intro+rowsHead, "Seats")
	for s := range membership.NumSeats {
		writeRow(&b, s.Row())
	}
	b.WriteString(seatNotes)
	fmt.Fprintf(&b, rowsHead, "Standings")
	for s := range membership.NumStandings {
		writeRow(&b, s.Row())
	}
	b.WriteString(standingNotes)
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
		r.Remedy = "none needed: the fault clears by itself"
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
		in, to = append(in, s.Row().Name), next.Standing.Row().Name
		if e.OfSeat() {
			to = next.Seat.Row().Name
		}
	}
	if len(in) == int(membership.NumSeats) {
		in = []string{"all"}
	}
	fmt.Fprintf(b, "| %s | %s | %s | %s |\n",
		e.Rule().Name, e.Rule().Doc, strings.Join(in, "; "), to)
}
