// Package keypart encodes the parts of kvtable's keys, and the hash tags of partitions.
//
// A key is a text in which each part ends with '#'. Keys sort as their parts do, and contain no
// space and no '{'. docs/reference/formats.md has the encoding.
package keypart
