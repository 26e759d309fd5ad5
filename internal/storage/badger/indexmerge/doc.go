// Package indexmerge compares the key index of the disk engine with the keys in its slots.
//
// A build merges the slots in rounds. Each round takes the next keys of every slot, up to a bound
// that falls while it reads. A heap with the next key of each slot would need fewer seeks, but with
// the longest keys it would take half a gigabyte.
package indexmerge
