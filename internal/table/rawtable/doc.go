// Package rawtable writes the records of package kvtable without their Go types, for kvctl.
//
// A record names its index keys and its amounts, so its entries, claims and sums can be kept from
// the record alone. Where they are not known, because an operator has changed the value, the record
// gets a mark, as from a program that lacks the index. Queries look at marked records, and a
// program that has called Prepare indexes them within moments.
package rawtable
