package admin

import "github.com/hessonite/kv/cluster"

// Backups and restores are streams, so their arguments are in the query:
//
//	GET groups?stale                    the groups that have slots, as []Group
//	GET backup?group&since&stale        a file; a full one if since is of no use any more
//	POST cut                            all groups at one moment; see below
//	GET restore?node&name&slots         what a restore would do, as a Result
//	PUT restore?node&name&slots&size…   the files one after the other, with a size for each
//
// The body of a cut's request is a JSON list of the versions to build on. Its answer is
// multipart/mixed, with a part for each group's file. It has its last boundary only after success.

// The headers of a part of a cut. The name is escaped as a query.
const (
	GroupHeader = "Hessonite-Group"
	NameHeader  = "Hessonite-Group-Name"
)

// Group is a group that a backup must hold.
type Group struct {
	ID    cluster.GroupID `json:"id"`
	Name  string          `json:"name"`
	Slots cluster.SlotSet `json:"slots"`
}

// ErrorTrailer says why a backup has failed after its first byte. The text is escaped as a query.
const ErrorTrailer = "Hessonite-Error"
