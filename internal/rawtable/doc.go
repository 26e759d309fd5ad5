// Package rawtable writes the records of package kvtable without their Go types, for kvctl. It
// follows the stored format in docs/reference/formats.md.
//
// A record names its index keys, so its entries and claims can be written and deleted from the
// record alone. Where the keys are not known, because an operator has changed the value, the record
// gets a mark, as from a program that lacks the index. Queries look at marked records, and a
// program that has called Prepare indexes them within moments.
package rawtable
