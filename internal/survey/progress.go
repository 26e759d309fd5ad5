package survey

// Progress says how far a long task of a node's process has got.
type Progress struct {
	Kind  string // IndexBuild or FullBackup; a later release may have others
	Name  string // of the table or the archive
	Index string `json:",omitempty"`
	// Done counts the records that this process has passed, or the bytes that it has read.
	Done int64
	// Left is about how many records remain for all processes together. It is -1 if that is not
	// known.
	Left int64
}

// The kinds of Progress.
const (
	IndexBuild = "index"  // one pass over the records of a table
	FullBackup = "backup" // a restore point that builds on no earlier one
)
