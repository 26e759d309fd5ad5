package source

import "github.com/hessonite/kv/internal/admin"

// Sink takes what a source holds.
type Sink interface {
	// Put takes an entry, and owns its bytes from then on. Its error ends the reading.
	Put(admin.Entry) error
	// BeginExport tells that the entries of an export follow. A file may hold several.
	BeginExport() error
	// LeaveOut tells of an entry that cannot be carried over. why is the same for the same cause.
	LeaveOut(key []byte, why string)
	// Lacks tells of something else that the import lacks.
	Lacks(what string)
}

// TooLong is the cause for a value that the store does not take.
const TooLong = "the value has more than 64 MiB"
