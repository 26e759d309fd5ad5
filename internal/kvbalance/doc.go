// Package kvbalance decides which host holds and leads which group, and carries that out. Package
// kvhost runs it.
//
// [Plan] is a pure function that returns the next steps. Every host calls [Run], which plans on
// each view and takes the steps that fall to this host. What is intended stands in the view
// (cluster.Move), and every command is bound to the version that it was planned on. So any host may
// die at any step, and hosts that disagree do no harm.
//
// The goals, in this order:
//
//  1. Each group has Placement.Copies copies, on different hosts and in different zones. Only a
//     cluster with fewer zones than copies puts several in one zone.
//  2. With Placement.Spread, each host leads its share of the bytes, give or take a fifth. A
//     hand-over copies nothing, a move copies a group once, and a split copies it Copies times. So
//     a group splits only if it is too large for any host, or nothing else helps.
//  3. With Placement.Spread, each host holds its share of the bytes, as far as whole groups allow.
//
// If some hosts are cluster.HostInfo.Preferred, they share the leading among themselves. A host
// with a sick member is given no group to lead, unless a drain has no other way, and nothing is
// balanced meanwhile. A member that is sidelined only for its distance counts as a copy.
//
// A copy leaves only when enough others are healthy, and two of them in sync. Nothing is ever
// promoted by force.
package kvbalance
