package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/replica"
)

const intro = `<!-- Generated from package replica by go generate. Do not edit. -->

# What a node is doing

A node is always in exactly one state. The state determines what role the node has, whether it is
recovering, and which reads and writes it may serve. In two of the states, Joining and Resyncing,
the node tries to catch up with a primary. These two states are divided into phases.

**Users and operators** need only the diagram and the table of states. **Maintainers** also need the
tables of events, which say what each event does in each state. This page is generated from the
tables in package replica (info.go, table.go).

The page uses these terms, in addition to those in the [glossary](../concepts.md#glossary):

- An *attempt* is one try by a replica to [catch up](../../internal/node/receiver/doc.go). It begins
  with an *offer*, in which the replica describes the data that it already has.
- The *base* is a node's current copy of its group's data.
- The *staging store* is where an attempt collects new data. Data in that store is called *staged*.
- An *install* replaces the base with the staging store.
- A *term* is the period during which one primary leads a group. An *epoch* is the number of a term.

`

const diagramNote = `The diagram leaves out:

- the events that can happen in almost every state: Detach, Unlisted and Reset (which lead to
  Unassigned), StorageFault (which leads to Failed) and Close (which leads to Closed);
- deferred events, which the node puts off until its current phase has ended;
- transitions from a state to itself, which only update the node's group, epoch or attempt.

`

const statesNote = `Some columns of the table need an explanation:

- **Recovering** is "yes" if the node has no base yet, and is trying to get one.
- **Reads** says which reads the node may answer. With "local", the node answers only reads that
  explicitly ask for its local data, however old. With "stale", it also answers reads of the group's
  data that tolerate some staleness. With "all", it also answers linearizable reads.
- **Writes** says which writes the node accepts. The value "held" means that writes wait until a
  hand-over has ended.
- **Deadline** names the time limit of a state in which the node waits for something. When the time
  is up, the node gets the event Deadline. The value "rests" means that the state has no deadline,
  so the node may stay in that state indefinitely.
- **Ended by** says who or what normally ends the state. The *driver* is the goroutine that runs the
  state machine. The *opener* opens the store, the *installer* carries out an install, and the
  *lease keeper* renews the lease. All of them are parts of the node.
- **Actions on leaving** lists the [actions](../../replica/action.go) that the node carries out when
  it leaves the state. The tables of events abbreviate this list as *leave*.

`

const eventsNote = `This section is for maintainers. Each event has one table. The node uses the
first row that matches. A row matches if its column "In" lists the node's current state, and the
condition in its column "When" is true.

Some events can arrive too late. For such an event, the text above the table lists the conditions
that the event must meet. An event that fails a condition is *stale*: the node drops the event, and
counts it.

Some rows say that the node *gives up on* a view. This means that the node remembers the view's
version, and joins a group again only if a newer view assigns the node to that group.

Each row has one of the four verdicts below. If the verdict is "refuse" or "defer", the row's column
"Why" quotes the error message.

| Verdict | Meaning |
|---|---|
| **go** | The node moves to the named state, and carries out the actions in order |
| ignore | Nothing changes, and nothing is wrong |
| refuse | Nothing changes, and the caller gets an error |
| defer | Nothing changes now. The node handles the event again when the current phase has ended |

`

// page is the whole page.
func page() string {
	var b strings.Builder
	b.WriteString(intro)
	b.WriteString("## Diagram\n\n")
	b.WriteString(diagramNote)
	diagram(&b)
	b.WriteString("\n## States\n\n")
	b.WriteString(statesNote)
	states(&b)
	b.WriteString("\n## Events\n\n")
	b.WriteString(eventsNote)
	for kind := range replica.Events() {
		event(&b, kind)
	}
	return strings.TrimRight(b.String(), "\n") + "\n"
}

// everywhere are the events whose edges would cover the diagram.
var everywhere = []replica.EventKind{replica.Detach, replica.Unlisted, replica.Reset, replica.StorageFault, replica.Close}

// diagram draws the machine in Mermaid's language: states, with the phases of those that have them
// inside, and an edge for each pair with the events that lead along it.
func diagram(b *strings.Builder) {
	between, within := newEdges(), map[replica.State]*edges{}
	for r := range replica.Rules() {
		if r.Verdict != replica.Go || slices.Contains(everywhere, r.Event) {
			continue
		}
		for _, from := range r.Rows {
			switch {
			case from.State != r.To.State:
				between.add(from.State.String(), r.To.State.String(), r.Event)
			case from.Phase != replica.NoPhase:
				if within[from.State] == nil {
					within[from.State] = newEdges()
				}
				within[from.State].add(node(from), node(r.To), r.Event)
			}
		}
	}
	b.WriteString("```mermaid\nstateDiagram-v2\n    [*] --> Opening\n")
	between.write(b, "    ")
	b.WriteString("    Closed --> [*]\n")
	var last replica.State
	for _, row := range replica.Rows() {
		if row.Phase == replica.NoPhase || row.State == last {
			continue
		}
		last = row.State
		fmt.Fprintf(b, "    state %s {\n", row.State)
		for _, r := range replica.Rows() {
			if r.State == row.State {
				fmt.Fprintf(b, "        state %q as %s\n", r.Phase.String(), node(r))
			}
		}
		fmt.Fprintf(b, "        [*] --> %s\n", node(row))
		within[row.State].write(b, "        ")
		b.WriteString("    }\n")
	}
	b.WriteString("```\n")
}

// node is the name of a row in the diagram.
func node(r replica.Row) string { return r.State.String() + r.Phase.String() }

type edge struct{ from, to string }

// edges are the lines of a diagram, in the order of their first event.
type edges struct {
	order  []edge
	labels map[edge][]string
}

func newEdges() *edges { return &edges{labels: map[edge][]string{}} }

func (es *edges) add(from, to string, kind replica.EventKind) {
	e := edge{from, to}
	if from == to || slices.Contains(es.labels[e], kind.String()) {
		return
	}
	if es.labels[e] == nil {
		es.order = append(es.order, e)
	}
	es.labels[e] = append(es.labels[e], kind.String())
}

func (es *edges) write(b *strings.Builder, indent string) {
	for _, e := range es.order {
		fmt.Fprintf(b, "%s%s --> %s: %s\n", indent, e.from, e.to, strings.Join(es.labels[e], ", "))
	}
}

// states writes the table of states.
func states(b *strings.Builder) {
	b.WriteString("| State | Role | Recovering | Reads | Writes | Deadline | Ended by | " +
		"Actions on leaving | Meaning |\n")
	b.WriteString("|---|---|---|---|---|---|---|---|---|\n")
	for _, row := range replica.Rows() {
		m := replica.Machine{State: row.State, Phase: row.Phase}
		i := m.Info()
		deadline, recovering := i.Deadline.String(), "no"
		if i.Rests {
			deadline = "rests"
		}
		if i.Recovering {
			recovering = "yes"
		}
		var leave []string
		for _, a := range replica.LeaveActions(row) {
			leave = append(leave, a.String())
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s | %s | %s | %s |\n",
			row, i.Role, recovering, i.Reads, i.Writes, deadline, i.Owner, strings.Join(leave, ", "), i.Doc)
	}
}

// event writes what one event means everywhere.
func event(b *strings.Builder, kind replica.EventKind) {
	fmt.Fprintf(b, "### %s\n\n", kind)
	fmt.Fprintf(b, "%s\n\n", meanings[kind])
	conditions(b, replica.Freshness(kind))
	b.WriteString("| In | When | Verdict | Other changes | Actions | Why |\n")
	b.WriteString("|---|---|---|---|---|---|\n")
	for r := range replica.Rules() {
		if r.Event != kind {
			continue
		}
		verdict := r.Verdict.String()
		if r.Verdict == replica.Go {
			verdict = "**go** " + r.To.String()
		}
		fmt.Fprintf(b, "| %s | %s | %s | %s | %s | %s |\n",
			rowNames(r.Rows), strings.Join(r.When, ", and "), verdict,
			strings.Join(r.Changes, ", "), strings.Join(r.Actions, ", "), r.Why)
	}
	b.WriteString("\n")
}

// conditions writes what an event must meet in order not to be stale.
func conditions(b *strings.Builder, checks []string) {
	if len(checks) == 0 {
		return
	}
	if len(checks) == 1 {
		b.WriteString("The event must meet this condition:\n\n")
	} else {
		b.WriteString("The event must meet these conditions:\n\n")
	}
	for _, check := range checks {
		fmt.Fprintf(b, "- %s\n", cmp.Or(plainChecks[check], check))
	}
	b.WriteString("\n")
}

// rowNames lists rows, those of one state together: "Joining/Connecting, /Receiving; Stale". A
// state with all its phases is named alone.
func rowNames(rows []replica.Row) string {
	phases := map[replica.State]int{}
	for _, r := range replica.Rows() {
		phases[r.State]++
	}
	var out []string
	for i := 0; i < len(rows); {
		j := i
		for j < len(rows) && rows[j].State == rows[i].State {
			j++
		}
		if j-i == phases[rows[i].State] {
			out = append(out, rows[i].State.String())
		} else {
			text := rows[i].String()
			for _, r := range rows[i+1 : j] {
				text += ", /" + r.Phase.String()
			}
			out = append(out, text)
		}
		i = j
	}
	return strings.Join(out, "; ")
}
