// Package indexmerge compares the key index of the disk engine with the keys in its slots.
//
// Each slot has its keys in order, so one merge of all slots gives the keys that the index should
// have. The merge reads each key once, into a small buffer for its slot. After the first keys of a
// large partition, it asks for a cover and leaves out the others. It never removes a cover.
//
// A buffer holds at least one key, and with the longest keys all buffers would take half a gigabyte.
// So a slot that does not fit is postponed, and a further pass over the index merges those slots.
package indexmerge
