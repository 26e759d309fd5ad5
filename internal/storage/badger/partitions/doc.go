// Package partitions holds what the disk engine remembers of the covers in its key index (see
// layout.CoverKey), and decides which partitions it looks at.
//
// It need not know every cover. A key under an unknown one gets an entry of its own, which is never
// wrong. It only must not know a cover that the database lacks.
package partitions
