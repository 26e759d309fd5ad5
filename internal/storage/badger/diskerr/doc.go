// Package diskerr makes the errors of the disk engine. Each matches an error of package storage,
// and tells the operator what to do.
package diskerr
