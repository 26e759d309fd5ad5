// Package insync is a primary's in-sync set for one term. It knows which members must have a record
// before its write is acknowledged, derives the commit point from their acknowledgements, and wakes
// the requests that wait for it.
//
// It proposes nothing itself. The node asks it which members are to enter or leave the set.
package insync
