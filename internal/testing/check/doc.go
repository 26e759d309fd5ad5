// Package check visits every state that a small cluster can reach.
//
// It combines the real, pure functions replica.Next and cluster.View.Apply with a model of
// everything around them. The model has stores and staging stores with two records in two shards.
// Messages on links are delayed, and can arrive after their attempt has ended. There are a
// primary's sessions and in-sync set, leases, the failover controller, and an operator. The
// coordinator decides commands late, twice or never. Nodes lag behind the view, die and come back.
// At first one node leads. The other two are alike, so states that differ only in the names of
// these two are visited once.
//
// In every state within the bounds of a [Config], these rules must hold:
//
//   - Two nodes never may write, or answer linearizable reads, for the slot at the same time.
//   - A node that leads or is unassigned is not recovering.
//   - A record that was acknowledged, or seen by a linearizable reader, is on every member that can
//     be promoted.
//   - The base of a node that follows is a prefix of its primary's log, and is what the log's
//     position says.
//   - A store that was sealed does not change until the transition is over.
//   - Every view passes View.Check.
//   - If no further fault or order comes, there is a path to rest. At rest no node waits, every
//     node obeys the view, every decided promotion is carried out, and no transition is open that a
//     live node could end. Dead nodes need not come back for that.
//
// Beyond these bounds, random walks over the same model check each state against the same rules.
//
// # What is left out
//
// Attempts have no numbers. A mark distinguishes what belongs to a machine's present attempt from
// everything else. This loses nothing, because attempts are only ever compared for equality, and it
// allows any number of attempts in a run.
//
// Time is left out too. A deadline may pass at any moment. Of leases, the model knows only that the
// holder's lease ends by its own clock before it ends by the coordinator's.
//
// A node acts on a view as soon as it learns it, as the driver does. When it learns it is left
// open. LSNs are reduced to the order of two records. The model takes for granted that each reign
// begins above the LSNs of the one before.
//
// A group splits once at most. From then on the model follows the part that has the slot: the other
// part writes nothing and does not fail over. That it drops its copy is left to package sim.
//
// # Planted defects
//
// [Defects] turn single rules off. The tests plant each of them and expect the search to find it,
// with a shortest counterexample.
package check
