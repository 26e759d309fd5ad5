// Package bulkload writes the sorted records of a full sync directly into the tables of a new
// Badger database.
package bulkload
